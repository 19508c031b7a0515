// Answers questions about paths on the node that leads their coordinator, by the rules of server/coordinator/locks.
//
// Every answer, also a refusal, leaves only when all that was decided before it is committed, and when it is sure that this node led after
// the question came. A question that wrote a record has that proof with the record. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <variant>

#include "server/broker/groups/coordinator_registry.h"
#include "server/broker/locks/lead_proofs.h"
#include "server/broker/locks/path_counters.h"

namespace flotilla::broker {

class PathDesk {
 public:
  // `secret` draws numbers that nobody can guess.
  PathDesk(const MemberContext& member, CoordinatorRegistry& coordinators, LeadProofs& proofs, std::function<uint64_t()> secret);

  void Tick();
  PathCounters counters() const;

 private:
  // One question at a keeper that is ready.
  struct Visit {
    uint64_t call;
    Coordinator& keeper;
    uint64_t decided_before;  // records
  };
  struct Claimant {
    internal::v1::AcquireRequest request;
    int64_t place;
  };
  // A question that waits for a lock or a root to be touched.
  struct Parked {
    std::variant<Claimant, internal::v1::ReadLeaderRequest, internal::v1::ReadChangesRequest> question;
    raft::Tick until;
    uint64_t reading;  // of the keeper
  };
  using Subject = std::pair<GroupId, std::string>;

  template <typename Request>
  using Serve = std::function<void(const Visit&, const Request&)>;
  template <typename Request>
  void Register(std::string_view method, Serve<Request> serve);
  template <typename Request, typename Response, typename Table>
  void RegisterRule(std::string_view method, Result<Response> (*rule)(Table&, const Request&));
  template <typename Request>
  void Receive(uint64_t call, const Request& request, const Serve<Request>& serve);

  void OpenSession(const Visit& visit, v1::OpenSessionRequest request);
  void KeepAlive(const Visit& visit, const v1::KeepAliveRequest& request);
  // PERMISSION_DENIED: the caller may no longer write a lock that the session holds, or a key that ends with it.
  Status AuthorizeRenewal(const Visit& visit, const v1::KeepAliveRequest& request) const;
  void Acquire(const Visit& visit, const internal::v1::AcquireRequest& request);
  void Withdraw(const Visit& visit, const internal::v1::AcquireRequest& request);

  // Answers the question, or parks it for at most `wait`.
  template <typename Question>
  void Await(const Visit& visit, std::string_view subject, const Question& question, Duration wait);
  // Each answers and returns true, if there is news or this is the `last` look.
  bool Look(const Visit& visit, const Claimant& claimant, bool last);
  bool Look(const Visit& visit, const internal::v1::ReadLeaderRequest& request, bool last);
  bool Look(const Visit& visit, const internal::v1::ReadChangesRequest& request, bool last);
  bool LookAgain(Coordinator& keeper, uint64_t call, const Parked& parked);

  void Advance(Coordinator& keeper);
  // Looks at the questions whose subject was touched, and has the changes written.
  void Settle(Coordinator& keeper);
  void Reply(const Visit& visit, Result<std::string> answer);
  void ReplyWhenWritten(const Visit& visit, Result<std::string> answer);
  Coordinator::Then Telling(uint64_t call, Result<std::string> answer);

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  LeadProofs& proofs_;
  const std::function<uint64_t()> secret_;
  std::map<Subject, std::map<uint64_t, Parked>> parked_;  // by call
  raft::Tick sweep_at_ = 0;
  uint64_t sessions_lost_ = 0;
};

}  // namespace flotilla::broker
