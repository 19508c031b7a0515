// The periodic work on the groups that this node coordinates: timeouts, new and deleted topics, and offset retention. Executor only.
#pragma once

#include <string>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

// Returns the group after removing expired members, and notifies its pending calls of that. Null: no such group. Requires
// coordinator.ready().
groups::Group* FindCurrentGroup(CoordinatorRegistry& coordinators, Coordinator& coordinator, const std::string& name);

class GroupMaintenance {
 public:
  GroupMaintenance(const MemberContext& member, CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  void Tick();

 private:
  // Makes the groups in which the coordinator assigns the partitions adopt new topics.
  void FollowTopics(Coordinator& coordinator);
  // Drops the offsets of deleted topics. It syncs the metadata first, because this node's image may be older than the groups.
  void ForgetTopics(Coordinator& coordinator);

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  raft::Tick check_at_ = 0;
  raft::Tick sweep_at_ = 0;
  LogIndex followed_;  // version of the metadata
};

}  // namespace flotilla::broker
