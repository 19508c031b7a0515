// Lock and Campaign on the node that the client called. It long-polls the coordinator until the lock is granted. Only this node sees the
// client cancel, so it withdraws the claim then, and also a grant that came too late for the client. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "flotilla/internal/v1/path_state.pb.h"
#include "server/broker/locks/lock_service.h"
#include "storage/base/random.h"

namespace flotilla::broker {

class LockWaits {
 public:
  LockWaits(const Clock& clock, CoordinatorRouter& router, Random random) : clock_(clock), router_(router), random_(random) {}

  // `value`: what the caller publishes as a leader.
  void Begin(PendingCall call, const v1::LockRequest& request, const std::string& value);
  void Tick();
  // Fails all waiting calls, so that their clients retry on other nodes. The clients keep their queue positions.
  void EndAll(const Status& why);

 private:
  struct Wait {
    internal::v1::AcquireRequest request;
    MonotonicTime until;
    bool withdrawn = false;
  };

  void SendAcquire(PendingCall call);
  void OnAcquireAnswer(PendingCall call, const Result<std::string>& answer);
  // Afterwards fails the call with `why`, if it is still pending.
  void Withdraw(PendingCall call, internal::v1::AcquireRequest request, const Status& why);

  const Clock& clock_;
  CoordinatorRouter& router_;
  Random random_;
  std::map<PendingCall, Wait> waits_;  // each has an Acquire in flight
};

}  // namespace flotilla::broker
