// Forwards requests from the node that a client called to the coordinator of a path. It checks the feature level and creates
// system/coordinators if that is missing. It retries an idempotent request when the leader dies or freezes. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/broker/coordinators/coordinator_registry.h"

namespace flotilla::broker {

// The calls between nodes.
namespace lock_methods {
inline constexpr std::string_view kOpenSession = "/flotilla.internal.v1.PathService/OpenSession";
inline constexpr std::string_view kKeepAlive = "/flotilla.internal.v1.PathService/KeepAlive";
inline constexpr std::string_view kCloseSession = "/flotilla.internal.v1.PathService/CloseSession";
inline constexpr std::string_view kAcquire = "/flotilla.internal.v1.PathService/Acquire";
inline constexpr std::string_view kUnlock = "/flotilla.internal.v1.PathService/Unlock";
inline constexpr std::string_view kForceUnlock = "/flotilla.internal.v1.PathService/ForceUnlock";
inline constexpr std::string_view kDescribeLock = "/flotilla.internal.v1.PathService/DescribeLock";
inline constexpr std::string_view kListOwnLocks = "/flotilla.internal.v1.PathService/ListOwnLocks";
inline constexpr std::string_view kReadLeader = "/flotilla.internal.v1.PathService/ReadLeader";
inline constexpr std::string_view kCheckFence = "/flotilla.internal.v1.PathService/CheckFence";
inline constexpr std::string_view kRaiseOwnFence = "/flotilla.internal.v1.PathService/RaiseOwnFence";
inline constexpr std::string_view kTransact = "/flotilla.internal.v1.PathService/Transact";
inline constexpr std::string_view kGet = "/flotilla.internal.v1.PathService/Get";
inline constexpr std::string_view kRange = "/flotilla.internal.v1.PathService/Range";
inline constexpr std::string_view kReadChanges = "/flotilla.internal.v1.PathService/ReadChanges";
}  // namespace lock_methods

// A long poll is answered after this long at the latest, so a longer silence means that the coordinator is frozen.
inline constexpr Duration kLongPollTimeout = std::chrono::seconds(1);

class Relay {
 public:
  Relay(const MemberContext& member, const CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  struct Request {
    std::string_view method;
    std::string request;
    bool repeatable = true;
    std::string principal = {};  // for AskWithin: the user on whose behalf the node asks
  };
  // Sends a request for a pending call, within that call's deadline. Calls `done` once, perhaps before returning, even if the call has
  // ended.
  void AskFor(uint64_t call, Request request, CallDone done);
  // As AskFor, without a pending call.
  void AskWithin(Duration timeout, Request request, CallDone done);
  // As AskFor, and answers the call with the response.
  void PassOn(uint64_t call, Request request);
  void Tick();

 private:
  struct PendingRequest {
    Request request;
    Caller caller;
    uint64_t call = 0;
    CallDone done;
    Duration attempt_timeout = 2 * kLongPollTimeout;  // of the next attempt
    Status failure = {};                              // of the last attempt
  };

  void Begin(PendingRequest pending);
  void OnLevel(uint64_t number, const Status& level);
  void Try(uint64_t number);
  void OnAnswer(uint64_t number, Result<std::string> answer);
  void Finish(uint64_t number, Result<std::string> answer);

  const MemberContext member_;
  const CoordinatorRegistry& coordinators_;
  uint64_t next_number_ = 1;
  std::map<uint64_t, PendingRequest> pending_;
  std::vector<uint64_t> again_;  // retried at the next tick
};

// Whether no coordinator answered. The request may have been applied.
bool IsUnanswered(const Status& status);

template <typename Response>
Result<Response> Decoded(const Result<std::string>& answer) {
  if (!answer.ok()) return answer.status();
  Response response;
  if (!response.ParseFromString(*answer)) return Status(Reason::kOutcomeUnknown, "the coordinator's answer does not decode");
  return response;
}

}  // namespace flotilla::broker
