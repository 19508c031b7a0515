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
#include "server/broker/coordinators/coordinator_router.h"

namespace flotilla::broker {

class CoordinatorRegistry final {
 public:
  CoordinatorRegistry(const CoordinatorSurroundings& around, const coordinator::Slack& slack, Random random)
      : around_(around), slack_(slack), random_(random) {}

  // Returns system/coordinators; null if this node does not know it yet.
  const metadata::Topic* topic() const;
  // The Raft group that serves the consumer group, or one of the partitions; TOPIC_NOT_FOUND.
  Result<GroupId> GroupFor(std::string_view name) const;
  Result<GroupId> GroupFor(uint32_t partition) const;
  // The first part of the path hashes as the name of a group does.
  Result<GroupId> GroupForPath(std::string_view path) const;

  // Call these two before the first coordinator is created. The coordinator of this partition has dropped its state:
  void AddDropListener(std::function<void(GroupId, const Status&)> on_dropped) { drop_listeners_.push_back(std::move(on_dropped)); }
  // This consumer group has changed, so its pending calls may need a response:
  void set_change_listener(std::function<void(GroupId, const std::string&)> on_changed) { on_changed_ = std::move(on_changed); }
  // Returns the coordinator of a partition of the topic. It lives as long as the registry.
  Coordinator& CoordinatorOf(GroupId group);
  LeadershipChecks& leadership() { return around_.leadership; }
  // Returns the coordinators that are current().
  std::vector<Coordinator*> Ready() const;

  // Calls `then` once the coordinator is loaded and current(), perhaps at once, unless the call has ended. Fails the call if this node
  // does not lead `group`.
  void WhenReady(PendingCall call, const Result<GroupId>& group, std::function<void(Coordinator&)> then);
  // Returns when a long poll must be answered: after `wait`, or shortly before the call's deadline.
  raft::Tick WaitUntil(PendingCall call, Duration wait) const;
  // Makes the group's pending calls check it again.
  void NoteChange(GroupId group, const std::string& name) { on_changed_(group, name); }

  void Tick();

 private:
  // Lock sessions expire on time only if a new leader loads them without waiting for a request.
  void LoadLedPartitions();
  void OnDropped(GroupId group, const Status& why);

  const CoordinatorSurroundings around_;
  const coordinator::Slack slack_;
  Random random_;
  std::function<void(GroupId, const std::string&)> on_changed_;
  std::vector<std::function<void(GroupId, const Status&)>> drop_listeners_;
  std::map<GroupId, std::unique_ptr<Coordinator>> coordinators_;
  raft::Tick check_at_ = 0;
};

// Completes a route that has a `group`, so that `serve` runs on that coordinator once it is loaded. `coordinators` outlives the route.
template <typename Handle>
CoordinatorRouter::Route<Handle> RouteTo(CoordinatorRegistry& coordinators, std::function<void(const Handle&, Coordinator&)> serve,
                                         CoordinatorRouter::Route<Handle> route) {
  route.serve = [&coordinators, group = route.group, handler = std::move(serve)](const Handle& call) {
    coordinators.WhenReady(call, group(call.request()), std::bind_front(handler, call));
  };
  return route;
}

}  // namespace flotilla::broker
