// Replays the records that change a partition's replicas: moves and unsafe recovery.
#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "server/metadata/limits.h"
#include "server/metadata/replay.h"

namespace flotilla::metadata {

Status ImageBuilder::Add(const record::ReplicasRetargeted& record) {
  const GroupId group{record.group_id()};
  if (source_ == RecordSource::kSnapshot) return DoesNotFit("a snapshot has partitions as they are");
  Shared<Partition>* slot = SlotOf(group);
  if (slot == nullptr) return DoesNotFit("group " + Number(group.value()) + " does not exist");
  const Partition& before = **slot;
  if (record.placement_epoch() != before.placement_epoch + 1) {
    return DoesNotFit("placement epoch " + Number(record.placement_epoch()) + " of group " + Number(group.value()) + " does not follow " +
                      Number(before.placement_epoch));
  }
  const std::optional<MoveCause> cause = CauseOf(record.cause());
  if (!cause) return DoesNotFit("a movement without a cause");
  Result<std::vector<ReplicaId>> replicas = ReplicasOf(record.replicas());
  if (!replicas.ok()) return replicas.status();
  Partition after = before;
  after.placement_epoch = record.placement_epoch();
  after.replicas = *std::move(replicas);
  after.preferred_leader = NodeId{record.preferred_leader()};
  for (const ReplicaId& replica : after.replicas) {
    if (before.ReplicaOn(replica.node) == replica) continue;
    if (replica.incarnation < before.next_incarnation) {
      return DoesNotFit("replica " + ToString(replica) + " of group " + Number(group.value()) + " is neither there nor new");
    }
    after.next_incarnation = std::max(after.next_incarnation, replica.incarnation + 1);
  }
  if (!after.WantedOn(after.preferred_leader).valid()) {
    return DoesNotFit("node " + Number(record.preferred_leader()) + " shall have no replica of group " + Number(group.value()));
  }
  after.movement = Movement{
      .settled = before.movement ? before.movement->settled : before.replicas, .leaving = {}, .cause = *cause, .since_ms = record.at_ms()};
  for (const ReplicaId& replica : before.Existing()) {
    // Another life on the same node takes its place at once.
    if (!after.WantedOn(replica.node).valid()) after.movement->leaving.push_back(replica);
  }
  Replace(slot, std::move(after));
  return {};
}

Status ImageBuilder::Add(const record::ReplicasSettled& record) {
  const GroupId group{record.group_id()};
  if (source_ == RecordSource::kSnapshot) return DoesNotFit("a snapshot has partitions as they are");
  Shared<Partition>* slot = SlotOf(group);
  if (slot == nullptr) return DoesNotFit("group " + Number(group.value()) + " does not exist");
  if (!(*slot)->movement) return DoesNotFit("group " + Number(group.value()) + " does not change its replicas");
  if (record.placement_epoch() != (*slot)->placement_epoch) {
    return DoesNotFit("placement epoch " + Number(record.placement_epoch()) + " of group " + Number(group.value()) +
                      " is not the last one, " + Number((*slot)->placement_epoch));
  }
  Partition after = **slot;
  after.movement = std::nullopt;
  Replace(slot, std::move(after));
  return {};
}

Status ImageBuilder::Add(const record::SurvivorChosen& record) {
  const GroupId group{record.group_id()};
  Shared<Partition>* slot = SlotOf(group);
  if (slot == nullptr) return DoesNotFit("group " + Number(group.value()) + " does not exist");
  const Partition& before = **slot;
  std::vector<ReplicaId> lost;  // on nodes that may be gone by now
  for (const record::PartitionReplica& replica : record.lost()) lost.push_back({NodeId{replica.node_id()}, replica.incarnation()});
  const ReplicaId kept{NodeId{record.kept().node_id()}, record.kept().incarnation()};
  const ReplicaId next{kept.node, record.next_incarnation()};
  const auto survival = std::make_shared<const Survival>(Survival{.kept = kept,
                                                                  .next_life = next,
                                                                  .lost = std::move(lost),
                                                                  .end = Offset{record.end_offset()},
                                                                  .committed = Offset{record.committed_offset()},
                                                                  .at_ms = record.at_ms()});
  if (source_ == RecordSource::kLog) {
    if (record.placement_epoch() != before.placement_epoch + 1) {
      return DoesNotFit("placement epoch " + Number(record.placement_epoch()) + " of group " + Number(group.value()) + " does not follow " +
                        Number(before.placement_epoch));
    }
    if (!kept.valid() || before.ReplicaOn(kept.node) != kept) {
      return DoesNotFit("replica " + ToString(kept) + " of group " + Number(group.value()) + " is not there and cannot be kept");
    }
    if (next.incarnation < before.next_incarnation) {
      return DoesNotFit("replica " + ToString(next) + " of group " + Number(group.value()) + " is not new");
    }
    Partition after = before;
    after.placement_epoch = record.placement_epoch();
    after.replicas = {next};
    after.preferred_leader = next.node;
    after.next_incarnation = next.incarnation + 1;
    after.movement = std::nullopt;
    Replace(slot, std::move(after));
  }
  image_.survivals = image_.survivals.With(group, survival);
  return {};
}

Status ImageBuilder::Add(const record::PartitionBegunAnew& record) {
  const GroupId group{record.group_id()};
  if (source_ == RecordSource::kSnapshot) return DoesNotFit("a snapshot has partitions as they are");
  Shared<Partition>* slot = SlotOf(group);
  if (slot == nullptr) return DoesNotFit("group " + Number(group.value()) + " does not exist");
  if (record.next_group_id() != image_.next_group.value()) {
    return DoesNotFit("group " + Number(record.next_group_id()) + " is new, but the next one is " + Number(image_.next_group.value()));
  }
  Result<std::vector<ReplicaId>> replicas = ReplicasOf(record.replicas());
  if (!replicas.ok()) return replicas.status();
  if (std::any_of(replicas->begin(), replicas->end(), [](const ReplicaId& id) { return id.incarnation != 0; })) {
    return DoesNotFit("a first member that is not in its first incarnation");
  }
  const Uuid topic = image_.groups.Find(group)->topic;
  Partition after{.number = (*slot)->number, .group = image_.next_group, .replicas = *std::move(replicas), .preferred_leader = {}};
  // A coordinator tells by this that its empty log is not the first one.
  if (image_.feature_level() >= feature::kResetKeepsIncarnations.level) after.next_incarnation = (*slot)->next_incarnation + 1;
  after.preferred_leader = after.replicas.front().node;
  image_.next_group = GroupId{image_.next_group.value() + 1};
  image_.survivals = image_.survivals.Without(group);
  Unindex(**slot);
  Index(topic, after);
  *slot = std::make_shared<const Partition>(std::move(after));
  return {};
}

Status ImageBuilder::Add(const record::MetadataRecovered& record) {
  const NodeId node{record.node_id()};
  const MetadataRecovery* known = image_.recoveries.Find(node);
  const uint64_t before = known == nullptr ? 0 : known->incarnation;
  if (record.incarnation() <= before) {
    return DoesNotFit("incarnation " + Number(record.incarnation()) + " of node " + Number(node.value()) + " does not follow " +
                      Number(before));
  }
  image_.recoveries = image_.recoveries.With(node, {.incarnation = record.incarnation(), .at_ms = record.at_ms()});
  if (source_ == RecordSource::kSnapshot) return {};  // the counters have a record of their own there
  if (image_.FindNode(node) == nullptr) return DoesNotFit("node " + Number(node.value()) + " is not registered");
  const bool fewer = record.next_node_id() < image_.next_node.value() || record.next_group_id() < image_.next_group.value() ||
                     record.next_producer_id() < image_.next_producer;
  if (fewer) return DoesNotFit("ids that were given would be given again");
  image_.next_node = NodeId{record.next_node_id()};
  image_.next_group = GroupId{record.next_group_id()};
  image_.next_producer = record.next_producer_id();
  return {};
}

}  // namespace flotilla::metadata
