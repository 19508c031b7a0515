// Lock and Campaign on the node that the client reached: asks the coordinator turn after turn until the lock is granted. Only this node
// sees the client give up, so it withdraws the claim then, also a grant that came too late to be told. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/broker/locks/relay.h"

namespace flotilla::broker {

class LockWaits {
 public:
  LockWaits(const MemberContext& member, Relay& relay, Random random) : member_(member), relay_(relay), random_(random) {}

  // `value`: what the caller publishes as a leader.
  void Begin(uint64_t call, const v1::LockRequest& request, const std::string& value);
  void Tick();
  // Sends the callers to other nodes. They keep their places.
  void EndAll(const Status& why);

 private:
  struct Wait {
    internal::v1::AcquireRequest request;
    MonotonicTime until;
    bool withdrawn = false;
  };

  void SendAcquire(uint64_t call);
  void OnAcquireAnswer(uint64_t call, const Result<std::string>& answer);
  // Then the call fails with `why`, if it is still there.
  void Withdraw(uint64_t call, internal::v1::AcquireRequest request, const Status& why);

  const MemberContext member_;
  Relay& relay_;
  Random random_;
  std::map<uint64_t, Wait> waits_;  // by call; each has a turn on its way
};

}  // namespace flotilla::broker
