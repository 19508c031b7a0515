#include "server/broker/coordinators/coordinator_registry.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "proto/partitioner.h"
#include "server/broker/limits.h"
#include "server/coordinator/locks/checks.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"

namespace flotilla::broker {
namespace {

// Session timeouts and new topics are checked twice a second.
constexpr Duration kCheckInterval = std::chrono::milliseconds(500);
constexpr Duration kSweepInterval = std::chrono::hours(1);

}  // namespace

const metadata::Topic* CoordinatorRegistry::topic() const {
  return member_.image().FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic);
}

Result<GroupId> CoordinatorRegistry::GroupFor(uint32_t partition) const {
  const metadata::Topic* coordinators = topic();
  if (coordinators == nullptr || partition >= coordinators->partitions.size()) {
    return Refuse(Refusal::kTopicNotFound, "this node does not know the coordinators of consumer groups (yet)");
  }
  return coordinators->partitions[partition]->group;
}

Result<GroupId> CoordinatorRegistry::GroupFor(std::string_view name) const {
  const metadata::Topic* coordinators = topic();
  const auto count = static_cast<int32_t>(coordinators == nullptr ? 1 : coordinators->partitions.size());
  return GroupFor(static_cast<uint32_t>(PartitionForKey(name, count)));
}

Result<GroupId> CoordinatorRegistry::GroupForPath(std::string_view path) const { return GroupFor(locks::RootOf(path).substr(1)); }

std::vector<Coordinator*> CoordinatorRegistry::Ready() const {
  std::vector<Coordinator*> ready;
  for (const auto& [group, coordinator] : coordinators_) {
    if (coordinator->current()) ready.push_back(coordinator.get());
  }
  return ready;
}

void CoordinatorRegistry::LoadLedPartitions() {
  if (topic() == nullptr || member_.image().feature_level() < feature::kLocks.level) return;
  for (const auto& partition : topic()->partitions) {
    if (TermLed(member_.replicas, partition->group)) CoordinatorOf(partition->group).WhenReady([](const Status&) {});
  }
}

Coordinator& CoordinatorRegistry::CoordinatorOf(GroupId group) {
  std::unique_ptr<Coordinator>& coordinator = coordinators_[group];
  if (coordinator == nullptr) {
    coordinator = std::make_unique<Coordinator>(member_, leadership_, group, slack_, random_.Fork(),
                                                [this, group](const Status& why) { listener_.OnDropped(group, why); });
  }
  return *coordinator;
}

SubscriptionMatch CoordinatorRegistry::MatchSubscription(const TopicTexts& topics) const {
  const groups::TopicShapes there = ShapesOf(member_.image(), topics);
  const auto missing = std::find_if(topics.begin(), topics.end(), [&there](const std::string& wanted) {
    return std::none_of(there.begin(), there.end(), [&wanted](const auto& shape) { return groups::MatchesTopic(wanted, shape.first); });
  });
  if (missing == topics.end()) return {};
  return {.missing = *missing, .nothing_there = there.empty() && missing->back() != '*'};
}

Status CoordinatorRegistry::FollowSubscription(const TopicTexts& topics, groups::Group* group, groups::Now now) const {
  std::set<std::string> wanted = group->Subscriptions();
  wanted.insert(topics.begin(), topics.end());
  return group->Follow(ShapesOf(member_.image(), wanted), now);
}

raft::Tick CoordinatorRegistry::WaitUntil(uint64_t call, Duration wait) const {
  const raft::Tick deadline = member_.board.DeadlineOf(call);
  const raft::Tick margin = member_.time.Ticks(limits::kLongPollMargin);
  return std::min(member_.time.In(wait), deadline < margin ? 0 : deadline - margin);
}

void CoordinatorRegistry::Tick() {
  for (auto& [group, coordinator] : coordinators_) coordinator->Tick();
  if (check_at_ > member_.time.now()) return;
  check_at_ = member_.time.In(kCheckInterval);
  LoadLedPartitions();
  const bool sweep = sweep_at_ <= member_.time.now();
  if (sweep) sweep_at_ = member_.time.In(kSweepInterval);
  const bool follow = seen_ != member_.metadata.image()->version;
  seen_ = member_.metadata.image()->version;
  for (auto& [group, coordinator] : coordinators_) {
    if (!coordinator->ready()) continue;
    std::vector<std::string> changed = coordinator->groups().Expire(coordinator->now());
    if (follow) FollowTopics(group, *coordinator);
    if (follow || sweep) ForgetTopics(*coordinator);
    if (sweep) coordinator->groups().Sweep(coordinator->now().wall_ms);
    if (!coordinator->groups().changed()) continue;
    coordinator->WriteSoon();
    for (const std::string& name : changed) listener_.OnGroupChanged(group, name);
  }
}

// Groups with members adopt new topics.
void CoordinatorRegistry::FollowTopics(GroupId group, Coordinator& coordinator) {
  const metadata::Image& image = member_.image();
  std::vector<std::string> active;
  for (const auto& [name, entry] : coordinator.groups().groups()) {
    if (!entry->members().empty()) active.push_back(name);
  }
  for (const std::string& name : active) {
    groups::Group& found = *coordinator.groups().Find(name);
    // A group that would have too many partitions stays unchanged. Its members get the error with their next calls.
    (void)found.Follow(ShapesOf(image, found.Subscriptions()), coordinator.now());
    listener_.OnGroupChanged(group, name);
  }
}

void CoordinatorRegistry::ForgetTopics(Coordinator& coordinator) {
  const auto gone = [this, &coordinator] {
    std::set<std::pair<std::string, Uuid>> topics;
    for (const auto& [name, group] : coordinator.groups().groups()) {
      for (const auto& [id, partition] : group->partitions()) {
        if (member_.image().FindTopic(id.topic) == nullptr) topics.emplace(name, id.topic);
      }
    }
    return topics;
  };
  if (gone().empty()) return;
  member_.board.SyncMetadata([&coordinator, gone](const Status& synced) {
    if (!synced.ok() || !coordinator.ready()) return;
    for (const auto& [name, topic] : gone()) coordinator.groups().Find(name)->ForgetTopic(topic);
    coordinator.WriteSoon();
  });
}

}  // namespace flotilla::broker
