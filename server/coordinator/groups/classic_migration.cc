// Online migration between the classic protocol and KIP-848: the upgrade, the classic members of a consumer group, and the downgrade.
#include <algorithm>
#include <utility>

#include "server/coordinator/groups/classic_group.h"
#include "server/coordinator/groups/consumer_group.h"
#include "server/coordinator/groups/embedded_protocol.h"
#include "server/coordinator/groups/group_errors.h"
#include "server/feature_levels.h"

namespace flotilla::groups {
namespace {

// Nothing: the member's metadata is not a consumer's subscription. A consumer reports the same partitions in each of its protocols.
std::optional<PartitionsByTopic> ReportedPartitions(const internal::v1::MemberRow& member) {
  if (!member.classic().subscription_known() || member.classic().protocols().empty()) return std::nullopt;
  return DecodeOwnedPartitions(member.classic().protocols(0).metadata());
}

// The partitions that the member still used when it last joined. An eager member has none.
std::set<PartitionId> OwnedPartitions(const internal::v1::MemberRow& member, const ClusterView& cluster) {
  std::set<PartitionId> owned;
  for (const auto& [topic, numbers] : ReportedPartitions(member).value_or(PartitionsByTopic())) {
    const TopicShapes shapes = cluster.shapes_of({topic});
    const auto shape = shapes.find(topic);
    if (shape == shapes.end()) continue;
    for (const uint32_t number : numbers) owned.insert({.topic = shape->second.id, .partition = number});
  }
  return owned;
}

}  // namespace

// A stored generation proves that all nodes support migration, even if this node has not seen the feature level yet.
bool ClassicGroup::MayMigrate() const {
  return group_.cluster_.feature_level >= feature::kGroupMigration.level || group_.row_.classic_generation() != 0;
}

// --- Upgrade and downgrade

Status ClassicGroup::CheckUpgrade() const {
  if (!MayMigrate() || row().protocol_type() != kConsumerProtocolType) return group_.CheckNotClassic();
  // librdkafka copies each subscription's user data into the assignment, where this assignor never reads it.
  const bool ignores_user_data = row().protocol() == "cooperative-sticky";
  for (const auto& [id, member] : group_.members_) {
    const std::string& assignment = member.row.classic().assignment();
    if (ReportedPartitions(member.row) && (assignment.empty() || ignores_user_data || IsPlainAssignment(assignment))) continue;
    return InconsistentProtocol(group_.name(), "cannot be upgraded to the consumer protocol, because classic member " + Quoted(id) +
                                                   " has custom assignor data; switch to an assignor such as range, or stop all members");
  }
  return {};
}

Status ClassicGroup::Upgrade(const internal::v1::MemberRow& joining, Now now) {
  const internal::v1::ClassicGroupRow classic = row();
  const int32_t current_generation = generation();
  group_.row_.clear_classic();
  if (Status status = group_.FollowWith(joining, now); !status.ok()) {
    *group_.row_.mutable_classic() = classic;
    return status;
  }
  PinGeneration(current_generation);
  const auto claim = [this, now](const std::string& owner, const std::set<PartitionId>& ids) {
    for (const PartitionId& id : ids) {
      const auto found = group_.partitions_.find(id);
      if (found != group_.partitions_.end() && found->second.holder.empty()) group_.Give(id, &found->second, owner, now);
    }
  };
  for (auto& [id, member] : group_.members_) {
    claim(id, AssignedPartitions(member.row.classic()));
    // A member's sync may be in flight, and names the protocol of its join response.
    auto& protocols = *member.row.mutable_classic()->mutable_protocols();
    std::stable_partition(protocols.begin(), protocols.end(), [&classic](const auto& each) { return each.name() == classic.protocol(); });
    group_.changed_members_.insert(id);
  }
  // A cooperative member also uses partitions that it is still revoking, or that it has kept during a rebalance.
  for (const auto& [id, member] : group_.members_) claim(id, OwnedPartitions(member.row, group_.cluster_));
  group_.Rebalance("the group was upgraded to the consumer protocol", now);
  return {};
}

void ClassicGroup::PinGeneration(int32_t current) {
  if (current == 0) group_.row_.set_generation(group_.row_.generation() + 1);
  group_.row_.set_classic_generation(current == 0 ? group_.row_.generation() : current);
  group_.row_changed_ = true;
}

void ClassicGroup::MaybeDowngrade(Now now) {
  const auto is_classic = [](const auto& entry) { return entry.second.row.has_classic(); };
  if (!IsConsumerGroup() || !std::all_of(group_.members_.begin(), group_.members_.end(), is_classic)) return;
  for (auto& [id, member] : group_.members_) member.revoking_since.reset();
  for (auto& [id, partition] : group_.partitions_) {
    partition.holder.clear();
    partition.target.clear();
  }
  BecomeClassic();
  ChangeRow().set_protocol_type(std::string(kConsumerProtocolType));
  PrepareRebalance("the group was downgraded to the classic protocol", now);
}

// --- Classic members of a consumer group

Status ClassicGroup::CheckSubscription(const ClassicJoin& call) const {
  if (call.protocol_type == kConsumerProtocolType && ReportedPartitions(call.member)) return {};
  return InconsistentProtocol(group_.name(), "uses the consumer protocol and admits only consumers; use another group");
}

// Nothing is released here: a join has no generation, and may be a delayed duplicate.
Status ClassicGroup::JoinConsumerGroup(internal::v1::MemberRow member, const Member* before, Now now) {
  member.mutable_classic()->clear_assignment();
  FLOTILLA_RETURN_IF_ERROR(group_.FollowWith(member, now));
  if (group_.row_.classic_generation() == 0) PinGeneration(0);
  group_.classic_.reserved_until.erase(member.member());
  ConsumerGroup(group_).Store(std::move(member), before, now);
  return {};
}

Status ClassicGroup::Reconcile(Member& member, Now now) {
  if (!member.row.classic().assignment().empty()) return {};  // it has not joined since its last sync
  FLOTILLA_RETURN_IF_ERROR(group_.FollowWith(member.row, now));
  const std::string id = member.row.member();
  ClassicSync::Assignment assignment;
  PartitionsByTopic by_topic;
  for (const auto& [topic, shape] : group_.shapes_) {
    for (auto at = group_.partitions_.lower_bound({shape.id, 0}); at != group_.partitions_.end() && at->first.topic == shape.id; ++at) {
      if (at->second.target != id || (at->second.holder != id && !at->second.holder.empty())) continue;
      assignment.partitions.insert(at->first);
      by_topic[topic].insert(at->first.partition);
    }
  }
  assignment.bytes = EncodeAssignment(by_topic);
  internal::v1::MemberRow assigned = AssignedRow(member.row, assignment);
  FLOTILLA_RETURN_IF_ERROR(group_.CheckLimits(assigned, &member));

  const std::set<PartitionId> owned = OwnedPartitions(member.row, group_.cluster_);
  for (auto& [partition_id, partition] : group_.partitions_) {
    if (partition.holder != id || partition.target == id || owned.contains(partition_id)) continue;
    partition.holder.clear();
    group_.changed_partitions_.insert(partition_id);
  }
  group_.Grant(id, now);
  member.revoking_since.reset();
  Store(std::move(assigned));
  return {};
}

Status ClassicGroup::CheckReconciled(Member& member, Now now) {
  FLOTILLA_RETURN_IF_ERROR(group_.FollowWith(member.row, now));
  const std::string& id = member.row.member();
  const bool synced = !member.row.classic().assignment().empty();
  const bool uses_all = std::ranges::equal(ConsumerGroup(group_).AssignmentOf(id), AssignedPartitions(member.row.classic()));
  if (synced && uses_all && !group_.NeedsRebalance(id)) {
    member.revoking_since.reset();
    return {};
  }
  if (!member.revoking_since) member.revoking_since = now.monotonic;
  return RebalanceInProgress(group_.name());
}

}  // namespace flotilla::groups
