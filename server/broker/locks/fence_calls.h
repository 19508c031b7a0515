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
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class FenceCalls {
 public:
  FenceCalls(const MemberContext& member, CoordinatorRouter& router, LeadershipChecks& leadership);

  void Tick();

 private:
  using RaiseFenceCall = Call<v1::RaiseFenceRequest, v1::RaiseFenceResponse>;
  using RaiseOwnCall = Call<internal::v1::RaiseOwnFenceRequest, v1::RaiseFenceResponse>;
  // A RaiseFence of a client.
  struct Raising {
    internal::v1::RaiseOwnFenceRequest request;
    std::vector<GroupId> unnotified;
    size_t unanswered = 0;  // includes the unnotified
  };
  // A partition that knows the token, but may still commit appends of earlier holders.
  struct Draining {
    RaiseOwnCall call;
    GroupId group;
    Term term;
    Offset end;
  };

  void AskCoordinator(const Fence& fence, const std::function<void(const Status&)>& then);

  void Raise(const RaiseFenceCall& call);
  void OnChecked(const RaiseFenceCall& call, const Result<std::string>& holds);
  void NotifyPartitions(const RaiseFenceCall& call, const Status& synced);
  void NotifyNext(const RaiseFenceCall& call);
  void OnNotified(const RaiseFenceCall& call, const Result<std::string>& answer);

  void RaiseOwn(const RaiseOwnCall& call);
  void OnAdmitted(const RaiseOwnCall& call, GroupId group, const FenceGate::Check& check);
  void Drain(const Draining& draining);

  const MemberContext member_;
  CoordinatorRouter& router_;
  LeadershipChecks& leadership_;
  std::map<PendingCall, Raising> raisings_;
  std::vector<Draining> draining_;
};

}  // namespace flotilla::broker
