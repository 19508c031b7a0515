// Finds the coordinator of a consumer group or a path, and owns the coordinators on this node.
//
// A group's name hashes to a partition of the topic system/coordinators. The leader of that partition is the group's coordinator. The first
// call that needs the topic creates it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/broker/coordinators/coordinator.h"

namespace flotilla::broker {

class CoordinatorRegistry {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // The coordinator of this partition has dropped its state.
    virtual void OnDropped(GroupId group, const Status& why) = 0;
    // The consumer group has changed, so its pending calls may need a response.
    virtual void OnGroupChanged(GroupId group, const std::string& name) = 0;
  };

  CoordinatorRegistry(const MemberContext& member, Random random, Listener& listener)
      : member_(member), random_(random), listener_(listener) {}

  // Returns system/coordinators; null if this node does not know it yet.
  const metadata::Topic* topic() const;
  // The Raft group that serves the consumer group, or one of the partitions; TOPIC_NOT_FOUND.
  Result<GroupId> GroupFor(std::string_view name) const;
  Result<GroupId> GroupFor(uint32_t partition) const;
  // The first part of the path hashes as the name of a group does.
  Result<GroupId> GroupForPath(std::string_view path) const;

  // Call these two before the first coordinator is created. `on_dropped` runs after Listener::OnDropped.
  void AddDropListener(std::function<void(GroupId, const Status&)> on_dropped) { drop_listeners_.push_back(std::move(on_dropped)); }
  void set_slack(const coordinator::Slack& slack) { slack_ = slack; }
  // Returns the coordinator of a partition of the topic. It lives as long as the registry.
  Coordinator& CoordinatorOf(GroupId group);
  LeadershipChecks& leadership() { return leadership_; }
  // Returns the coordinators that are current().
  std::vector<Coordinator*> Ready() const;

  // Returns when a long poll must be answered: after `wait`, or shortly before the call's deadline.
  raft::Tick WaitUntil(uint64_t call, Duration wait) const;
  // Makes the group's pending calls check it again.
  void NoteChange(GroupId group, const std::string& name) { listener_.OnGroupChanged(group, name); }

  void Tick();

 private:
  // Lock sessions expire on time only if a new leader loads them without waiting for a request.
  void LoadLedPartitions();
  void OnDropped(GroupId group, const Status& why);

  const MemberContext member_;
  Random random_;
  Listener& listener_;
  std::vector<std::function<void(GroupId, const Status&)>> drop_listeners_;
  coordinator::Slack slack_ = locks::limits::kLogSlack;
  LeadershipChecks leadership_{member_};
  std::map<GroupId, std::unique_ptr<Coordinator>> coordinators_;
  raft::Tick check_at_ = 0;
};

}  // namespace flotilla::broker
