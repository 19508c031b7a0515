// The calls between nodes that fencing needs. A partition leader checks a token with the lock's coordinator. RaiseFence runs on the node
// that the client called and on each partition's leader. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "flotilla/internal/v1/path_state.pb.h"
#include "server/broker/coordinators/leadership_checks.h"
#include "server/broker/locks/lock_service.h"

namespace flotilla::broker {

class FenceCalls {
 public:
  FenceCalls(const MemberContext& member, CoordinatorRouter& router, LeadershipChecks& leadership);

  void Tick();

 private:
  // A RaiseFence of a client.
  struct Raising {
    internal::v1::RaiseOwnFenceRequest request;
    std::vector<GroupId> unnotified;
    size_t unanswered = 0;  // includes the unnotified
  };
  // A partition that knows the token, but may still commit appends of earlier holders.
  struct Draining {
    uint64_t call;
    GroupId group;
    Term term;
    Offset end;
  };

  void AskCoordinator(const Fence& fence, const std::function<void(const Status&)>& then);

  void Raise(uint64_t call, const v1::RaiseFenceRequest& request);
  void OnChecked(uint64_t call, const v1::RaiseFenceRequest& request, const Result<std::string>& holds);
  void NotifyPartitions(uint64_t call, const v1::RaiseFenceRequest& request, const Status& synced);
  void NotifyNext(uint64_t call);
  void OnNotified(uint64_t call, const Result<std::string>& answer);

  void RaiseOwn(uint64_t call, const internal::v1::RaiseOwnFenceRequest& request);
  void OnAdmitted(uint64_t call, GroupId group, const FenceGate::Check& check);
  void Drain(const Draining& draining);

  const MemberContext member_;
  CoordinatorRouter& router_;
  LeadershipChecks& leadership_;
  std::map<uint64_t, Raising> raisings_;  // by call
  std::vector<Draining> draining_;
};

}  // namespace flotilla::broker
