// The JoinClassic and SyncClassic calls that wait on the group's coordinator. A member has at most one. Executor only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/coordinators/parked_calls.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class ClassicWaits {
 public:
  // A call that the group has accepted.
  struct Wait {
    PendingCall call;
    groups::MemberIdentity caller;
    std::optional<int32_t> sync_generation = {};  // absent: the call is JoinClassic
    Duration timeout = {};
  };

  ClassicWaits(const MemberContext& member, CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  // Responds to the call once the group has its result or the wait times out. The member's earlier call fails with REBALANCE_IN_PROGRESS.
  void Add(GroupId coordinator, const std::string& group, Wait wait);

  void OnDropped(GroupId coordinator, const Status& why);
  void OnGroupChanged(GroupId coordinator, const std::string& group);
  void Tick();
  size_t size() const { return waits_.size(); }

 private:
  void MaybeRespond(PendingCall call);
  template <typename Response>
  void RespondUnlessPending(PendingCall call, const Result<Response>& response);

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  ParkedCalls<Wait> waits_;  // by group
};

}  // namespace flotilla::broker
