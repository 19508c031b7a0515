// Converts a group's state to rows of the log, and back.
#include <optional>
#include <utility>

#include "server/coordinator/groups/group.h"
#include "server/coordinator/groups/limits.h"

namespace flotilla::groups {
namespace {

internal::v1::GroupPartitionKey KeyOf(const PartitionId& id) {
  internal::v1::GroupPartitionKey key;
  key.set_topic_id(std::string(id.topic.bytes()));
  key.set_partition(id.partition);
  return key;
}

Result<PartitionId> IdOf(const internal::v1::GroupPartitionKey& key) {
  const std::optional<Uuid> topic = Uuid::FromBytes(key.topic_id());
  if (!topic) return Status(Reason::kCorruptMessage, "a group's row names a topic of " + std::to_string(key.topic_id().size()) + " bytes");
  return PartitionId{.topic = *topic, .partition = key.partition()};
}

template <typename Row>
std::optional<int32_t> LeaderEpochIn(const Row& row) {
  return row.has_leader_epoch() ? std::optional(row.leader_epoch()) : std::nullopt;
}

void AddPendingRows(PendingOffsets* pending, bool everything, internal::v1::GroupChange* change) {
  for (const TransactionId id : pending->TakeChanged(everything)) {
    const auto found = pending->transactions().find(id);
    if (found == pending->transactions().end()) {
      change->add_removed_pending(id.value());
      continue;
    }
    internal::v1::PendingOffsetsRow& row = *change->add_pending();
    row.set_transaction_id(id.value());
    row.set_start_time_ms(found->second.start_time_ms);
    for (const auto& [partition, offset] : found->second.offsets) {
      internal::v1::PendingOffsetRow& offset_row = *row.add_offsets();
      *offset_row.mutable_key() = KeyOf(partition);
      offset_row.set_next_offset(offset.next.value());
      offset_row.set_metadata(offset.metadata);
      if (offset.leader_epoch) offset_row.set_leader_epoch(*offset.leader_epoch);
    }
  }
}

Status ApplyPendingRows(const internal::v1::GroupChange& change, PendingOffsets* pending) {
  for (const uint64_t id : change.removed_pending()) pending->Forget(TransactionId{id});
  for (const internal::v1::PendingOffsetsRow& row : change.pending()) {
    PendingOffsets::Transaction transaction{.start_time_ms = row.start_time_ms()};
    for (const internal::v1::PendingOffsetRow& offset : row.offsets()) {
      FLOTILLA_ASSIGN_OR_RETURN(const PartitionId partition, IdOf(offset.key()));
      transaction.offsets[partition] = {
          .next = Offset{offset.next_offset()}, .metadata = offset.metadata(), .leader_epoch = LeaderEpochIn(offset)};
    }
    pending->Restore(TransactionId{row.transaction_id()}, std::move(transaction));
  }
  return {};
}

}  // namespace

bool Group::changed() const {
  return row_changed_ || !changed_members_.empty() || !changed_partitions_.empty() || !changed_departed_.empty() ||
         !changed_topics_.empty() || pending_.changed();
}

internal::v1::GroupChange Group::TakeChange(bool everything) {
  if (everything) {
    row_changed_ = true;
    for (const auto& [id, member] : members_) changed_members_.insert(id);
    for (const auto& [id, partition] : partitions_) changed_partitions_.insert(id);
    for (const auto& [id, gone] : departed_) changed_departed_.insert(id);
    for (const auto& [topic, count] : partitions_at_first_) changed_topics_.insert(topic);
  }
  internal::v1::GroupChange change;
  change.set_group(name_);
  change.set_starts_over(everything);
  if (row_changed_) *change.mutable_row() = row_;
  for (const std::string& id : changed_members_) {
    const auto found = members_.find(id);
    if (found != members_.end()) {
      *change.add_members() = found->second.row;
    } else if (!everything) {
      change.add_removed_members(id);
    }
  }
  for (const PartitionId& id : changed_partitions_) {
    const auto found = partitions_.find(id);
    if (found == partitions_.end()) {
      if (!everything) *change.add_removed_partitions() = KeyOf(id);
      continue;
    }
    const Partition& partition = found->second;
    internal::v1::GroupPartitionRow& row = *change.add_partitions();
    *row.mutable_key() = KeyOf(id);
    row.set_holder(partition.holder);
    row.set_revoked(partition.revoked);
    if (partition.next) row.set_next_offset(partition.next->value());
    row.set_metadata(partition.metadata);
    if (partition.leader_epoch) row.set_leader_epoch(*partition.leader_epoch);
    row.set_committed_at_ms(partition.committed_at_ms);
    row.set_mark(partition.mark);
    row.set_recovery(partition.recovery);
    row.set_careful_until(partition.poison_suspected_until.value());
    row.set_lost_deliveries(partition.lost_deliveries);
    row.set_epoch(partition.epoch);
    row.set_read_since_ms(partition.read_since_ms);
  }
  for (const std::string& id : changed_departed_) {
    const auto found = departed_.find(id);
    if (found == departed_.end()) continue;  // the entry also expires on a node that replays the log
    if (static_cast<size_t>(change.gone_size()) == limits::kDepartedWrittenMax) break;
    internal::v1::GoneMember& row = *change.add_gone();
    row.set_member(id);
    row.set_replaced_by(found->second.replaced_by);
    row.set_until_ms(found->second.until_ms);
  }
  for (const Uuid& topic : changed_topics_) {
    internal::v1::GroupTopicRow& row = *change.add_topics();
    row.set_topic_id(std::string(topic.bytes()));
    const auto found = partitions_at_first_.find(topic);
    row.set_partitions_at_first(found == partitions_at_first_.end() ? 0 : found->second);
  }
  AddPendingRows(&pending_, everything, &change);
  row_changed_ = false;
  changed_members_.clear();
  changed_partitions_.clear();
  changed_departed_.clear();
  changed_topics_.clear();
  return change;
}

Status Group::Apply(const internal::v1::GroupChange& change) {
  if (change.has_row()) row_ = change.row();
  for (const std::string& id : change.removed_members()) members_.erase(id);
  for (const internal::v1::MemberRow& row : change.members()) members_[row.member()].row = row;
  for (const internal::v1::GroupPartitionKey& key : change.removed_partitions()) {
    FLOTILLA_ASSIGN_OR_RETURN(const PartitionId id, IdOf(key));
    partitions_.erase(id);
  }
  for (const internal::v1::GroupPartitionRow& row : change.partitions()) {
    FLOTILLA_ASSIGN_OR_RETURN(const PartitionId id, IdOf(row.key()));
    Partition& partition = partitions_[id];
    partition.holder = row.holder();
    partition.revoked = row.revoked();
    partition.next = row.has_next_offset() ? std::optional(Offset{row.next_offset()}) : std::nullopt;
    partition.metadata = row.metadata();
    partition.leader_epoch = LeaderEpochIn(row);
    partition.committed_at_ms = row.committed_at_ms();
    partition.mark = row.mark();
    partition.recovery = row.recovery();
    partition.poison_suspected_until = Offset{row.careful_until()};
    partition.lost_deliveries = row.lost_deliveries();
    partition.epoch = row.epoch();
    partition.read_since_ms = row.read_since_ms();
  }
  for (const internal::v1::GoneMember& row : change.gone()) {
    departed_[row.member()] = {.replaced_by = row.replaced_by(), .until_ms = row.until_ms()};
  }
  for (const internal::v1::GroupTopicRow& row : change.topics()) {
    const std::optional<Uuid> topic = Uuid::FromBytes(row.topic_id());
    if (!topic)
      return Status(Reason::kCorruptMessage, "a group's row names a topic of " + std::to_string(row.topic_id().size()) + " bytes");
    if (row.partitions_at_first() == 0) {
      partitions_at_first_.erase(*topic);
    } else {
      partitions_at_first_[*topic] = row.partitions_at_first();
    }
  }
  return ApplyPendingRows(change, &pending_);
}

}  // namespace flotilla::groups
