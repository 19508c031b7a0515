// Serves session, lock and key-value requests on the node that leads their coordinator, by the rules of server/coordinator/locks.
//
// A response, even an error, is sent only when all earlier decisions are committed and leadership was confirmed after the request arrived.
// If the request wrote a record, the commit of that record is the confirmation. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/coordinators/parked_calls.h"
#include "server/broker/locks/lock_counters.h"
#include "server/broker/locks/lock_service.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class LockHandler {
 public:
  // `secret` returns unguessable numbers.
  LockHandler(const MemberContext& member, CoordinatorRegistry& coordinators, CoordinatorRouter& router, std::function<uint64_t()> secret);

  void Tick();
  LockCounters counters() const;

 private:
  // One request at a coordinator that is ready.
  struct CallContext {
    PendingCall call;
    Coordinator& coordinator;
    uint64_t decided_before;  // the store's record count before the request
  };
  struct Claimant {
    internal::v1::AcquireRequest request;
    int64_t position;
  };
  // A long poll that waits for a change of a lock or a root.
  struct Parked {
    std::variant<Claimant, internal::v1::ReadLeaderRequest, internal::v1::ReadChangesRequest> query;
  };

  template <typename Request>
  using Serve = std::function<void(const CallContext&, const Request&)>;
  template <typename Request, typename Response>
  CoordinatorRouter::Route<Call<Request, Response>> RouteToStore(const Serve<Request>& serve);
  template <typename Request, typename Response, typename State>
  CoordinatorRouter::Route<Call<Request, Response>> RouteToRule(Result<Response> (*rule)(State&, const Request&));

  void OpenSession(const CallContext& context, v1::OpenSessionRequest request);
  void KeepAlive(const CallContext& context, const v1::KeepAliveRequest& request);
  // PERMISSION_DENIED: the caller may no longer write a lock that the session holds, or a key that ends with it.
  Status AuthorizeRenewal(const CallContext& context, const v1::KeepAliveRequest& request) const;
  void ListOwnRoots(const CallContext& context, const internal::v1::ListOwnRootsRequest& request);
  void Acquire(const CallContext& context, const internal::v1::AcquireRequest& request);
  void Withdraw(const CallContext& context, const internal::v1::AcquireRequest& request);

  // Answers the query, or parks it for at most `wait`.
  template <typename Query>
  void Await(const CallContext& context, std::string_view subject, const Query& query, Duration wait);
  // Each responds and returns true if there is something new, or if this is the `last` try.
  bool TryAnswer(const CallContext& context, const Claimant& claimant, bool last);
  bool TryAnswer(const CallContext& context, const internal::v1::ReadLeaderRequest& request, bool last);
  bool TryAnswer(const CallContext& context, const internal::v1::ReadChangesRequest& request, bool last);
  void RetryParked(PendingCall call);

  void Advance(Coordinator& coordinator);
  // Retries the parked queries whose lock or root changed, and schedules the write.
  void Settle(Coordinator& coordinator);
  void Reply(const CallContext& context, Result<std::string> answer);
  void ReplyWhenWritten(const CallContext& context, Result<std::string> answer);

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  const std::function<uint64_t()> secret_;
  ParkedCalls<Parked> parked_;
  raft::Tick sweep_at_ = 0;
  uint64_t sessions_lost_ = 0;
};

}  // namespace flotilla::broker
