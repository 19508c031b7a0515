// The two ways in which a transaction commits a group's offsets: with a transactional poll token, and as pending offsets.
#include <algorithm>
#include <utility>

#include "server/coordinator/groups/group.h"
#include "server/coordinator/groups/group_errors.h"
#include "server/coordinator/groups/limits.h"

namespace flotilla::groups {
namespace {

TokenVerdict OutdatedToken(std::string why) { return {.kind = TokenVerdict::Kind::kOutdated, .why = std::move(why)}; }

}  // namespace

// --- Transactional tokens

TokenVerdict Group::CheckToken(const std::string& member, const PollToken& token) const {
  const auto found = members_.find(member);
  if (found == members_.end()) {
    return OutdatedToken("group " + Quoted(name_) + " has no member " + Quoted(member) + "; its session may have timed out");
  }
  const internal::v1::MemberRow& row = found->second.row;
  if (token.stamp != 0 && token.stamp == row.committed_stamp()) {
    return {.kind = TokenVerdict::Kind::kCommitted, .transaction = TransactionId{row.committed_transaction_id()}};
  }
  for (const auto& [id, position] : token.offsets) {
    const auto outdated = [&partition = id](const std::string& problem) {
      return OutdatedToken("partition " + std::to_string(partition.partition) + " of topic " + partition.topic.ToString() + " " + problem);
    };
    const auto at = partitions_.find(id);
    if (at == partitions_.end() || at->second.holder != member) return outdated("is no longer assigned to member " + Quoted(member));
    if (at->second.mark != position.mark) return outdated("had its committed offset reset after the poll");
    if (at->second.next != position.first || position.next <= position.first) return outdated("had another commit after the poll");
    if (HasPendingOffset(id)) return outdated("has a pending offset of another transaction");
  }
  return {.kind = TokenVerdict::Kind::kValid};
}

void Group::CommitToken(const std::string& member, const PollToken& token, TransactionId transaction, Now now) {
  Member& owner = members_.at(member);
  owner.last_heartbeat = now.monotonic;
  // A token without records has no writes, so a retry needs no deduplication.
  if (token.offsets.empty()) return;
  for (const auto& [id, position] : token.offsets) {
    Move(id, &partitions_.at(id), position.next, now);
    // A later poll may have delivered more.
    const auto delivered = owner.uncommitted.find(id);
    if (delivered != owner.uncommitted.end() && delivered->second <= position.next) owner.uncommitted.erase(delivered);
  }
  if (owner.uncommitted.empty()) owner.busy_since_ms = 0;
  owner.row.set_committed_stamp(token.stamp);
  owner.row.set_committed_transaction_id(transaction.value());
  changed_members_.insert(member);
}

// --- Pending offsets

bool Group::IsTransactionOpen(TransactionId transaction) const { return pending_.transactions().contains(transaction); }

bool Group::HasPendingOffset(const PartitionId& id) const { return pending_.Contains(id); }

Status Group::AddPendingOffsets(TransactionId transaction, const std::map<PartitionId, OffsetCommit>& offsets, Now now) {
  FLOTILLA_RETURN_IF_ERROR(CheckCommitLimits(offsets));
  PendingOffsets::Offsets added;
  for (const auto& [id, commit] : offsets)
    added[id] = {.next = commit.next, .metadata = commit.metadata, .leader_epoch = commit.leader_epoch};
  if (const size_t bytes = pending_.BytesWith(transaction, added); bytes > limits::kPendingOffsetsBytesMax) {
    return TooMany("bytes of pending offsets in group " + Quoted(name_), bytes, limits::kPendingOffsetsBytesMax).With("field", "offsets");
  }
  pending_.Add(transaction, added, now.wall_ms);
  return {};
}

void Group::ApplyMarker(const TransactionMarker& marker, Now now) {
  const PendingOffsets::Offsets offsets = pending_.Close(marker.id);
  if (marker.outcome != TransactionOutcome::kCommitted) return;
  for (const auto& [id, offset] : offsets) {
    const auto [at, added] = partitions_.try_emplace(id);
    Partition& partition = at->second;
    if (added) partition.mark = random_.Next();
    if (partition.next > offset.next) continue;
    // An equal offset replaces the metadata, in which Kafka Streams keeps its stream time.
    Move(id, &partition, offset.next, now);
    partition.metadata = offset.metadata;
    partition.leader_epoch = offset.leader_epoch;
  }
}

Group::Growth Group::PendingGrowth() const {
  std::map<PartitionId, size_t> metadata_bytes;
  for (const auto& [id, transaction] : pending_.transactions()) {
    for (const auto& [partition, offset] : transaction.offsets) {
      size_t& largest = metadata_bytes[partition];
      largest = std::max(largest, offset.metadata.size());
    }
  }
  Growth growth;
  for (const auto& [id, bytes] : metadata_bytes) {
    const auto at = partitions_.find(id);
    const bool known = at != partitions_.end();
    growth.partitions += known ? 0 : 1;
    growth.metadata_bytes += bytes - std::min(bytes, known ? at->second.metadata.size() : 0);
  }
  return growth;
}

}  // namespace flotilla::groups
