#include "server/broker/coordinators/coordinator_registry.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/partitioner.h"
#include "server/broker/limits.h"
#include "server/coordinator/locks/checks.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"

namespace flotilla::broker {
namespace {

// How soon a new leader loads its partitions without a request.
constexpr Duration kLoadInterval = std::chrono::milliseconds(500);

}  // namespace

const metadata::Topic* CoordinatorRegistry::topic() const {
  return around_.image().FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic);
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
  if (topic() == nullptr || around_.image().feature_level() < feature::kLocks.level) return;
  for (const auto& partition : topic()->partitions) {
    if (TermLed(around_.replicas, partition->group)) CoordinatorOf(partition->group).WhenReady([](const Status&) {});
  }
}

Coordinator& CoordinatorRegistry::CoordinatorOf(GroupId group) {
  std::unique_ptr<Coordinator>& coordinator = coordinators_[group];
  if (coordinator == nullptr) {
    const metadata::Partition* partition = around_.image().FindPartition(group);
    CHECK(partition != nullptr) << group;
    coordinator = std::make_unique<Coordinator>(around_, group, partition->number, slack_, random_.Fork(),
                                                [this, group](const Status& why) { OnDropped(group, why); });
  }
  return *coordinator;
}

void CoordinatorRegistry::OnDropped(GroupId group, const Status& why) {
  for (const auto& on_dropped : drop_listeners_) on_dropped(group, why);
}

void CoordinatorRegistry::WhenReady(PendingCall call, const Result<GroupId>& group, std::function<void(Coordinator&)> then) {
  if (!group.ok()) return call.Fail(group.status());
  if (call.cancelled()) return;
  Coordinator& coordinator = CoordinatorOf(*group);
  if (coordinator.current()) return then(coordinator);
  coordinator.WhenReady([this, call, id = *group, serve = std::move(then)](const Status& loaded) {
    loaded.ok() ? WhenReady(call, id, serve) : call.Fail(loaded);
  });
}

raft::Tick CoordinatorRegistry::WaitUntil(PendingCall call, Duration wait) const {
  const raft::Tick deadline = call.deadline();
  const raft::Tick margin = around_.time.Ticks(limits::kLongPollMargin);
  return std::min(around_.time.In(wait), deadline < margin ? 0 : deadline - margin);
}

void CoordinatorRegistry::Tick() {
  for (auto& [group, coordinator] : coordinators_) coordinator->Tick();
  if (check_at_ > around_.time.now()) return;
  check_at_ = around_.time.In(kLoadInterval);
  LoadLedPartitions();
}

}  // namespace flotilla::broker
