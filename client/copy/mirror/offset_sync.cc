#include "client/copy/mirror/offset_sync.h"

#include <set>

namespace flotilla::copy {
namespace {

// The commit that turns `held` into `wanted`, in the topics of `wanted`.
std::vector<CommittedOffset> OffsetChanges(const std::vector<CommittedOffset>& wanted, const std::vector<CommittedOffset>& held) {
  std::map<std::pair<std::string, int32_t>, CommittedOffset> unmatched;
  for (const CommittedOffset& offset : held) unmatched[{offset.topic, offset.partition}] = offset;
  std::set<std::string> topics;
  std::vector<CommittedOffset> changes;
  for (const CommittedOffset& offset : wanted) {
    topics.insert(offset.topic);
    const auto found = unmatched.extract({offset.topic, offset.partition});
    if (found.empty() || found.mapped() != offset) changes.push_back(offset);
  }
  for (const auto& [key, offset] : unmatched) {
    if (topics.contains(offset.topic))
      changes.push_back({.topic = offset.topic, .partition = offset.partition, .offset = kNoCommittedOffset});
  }
  return changes;
}

}  // namespace

void OffsetSync::TakeSnapshot(GroupOffsets offsets, int64_t read_time_ms, CopyPositions positions) {
  snapshot_ = Snapshot{.offsets = std::move(offsets), .read_time_ms = read_time_ms, .positions = std::move(positions)};
}

std::optional<OffsetCommitResult> OffsetSync::CommitIfReached(const CopyPositions& positions, const ReadHeld& read_held,
                                                              const Commit& commit) {
  if (!snapshot_) return std::nullopt;
  for (const auto& [name, then] : snapshot_->positions) {
    const auto now = positions.find(name);
    if (now == positions.end()) continue;
    if (now->second.incarnation != then.incarnation) {
      snapshot_.reset();
      return std::nullopt;
    }
    if (OffsetsBehind(now->second.ends, then.source_ends) > 0) return std::nullopt;
  }

  Snapshot snapshot = *std::exchange(snapshot_, std::nullopt);
  OffsetCommitResult result{.read_time_ms = snapshot.read_time_ms};
  Result<GroupOffsets> held = snapshot.offsets.empty() ? GroupOffsets() : read_held();
  if (!held.ok()) return OffsetCommitResult{.error = held.error().Prefixed("destination")};
  for (auto& [group, offsets] : snapshot.offsets) {
    std::erase_if(offsets,
                  [&](const CommittedOffset& one) { return !snapshot.positions.contains(one.topic) || !positions.contains(one.topic); });
    const std::vector<CommittedOffset> changed = OffsetChanges(offsets, (*held)[group]);
    const Error error = changed.empty() ? Error() : commit(group, changed);
    if (error.reason() == "CONSUMER_GROUP_ACTIVE") result.active_groups.push_back(group);
    else if (result.error.ok()) result.error = error.Prefixed("group " + group);
  }
  return result;
}

std::string OffsetSync::FindTopicWithOpenTransaction(const CopyPositions& positions, int64_t read_before_ms) const {
  if (!snapshot_ || snapshot_->read_time_ms >= read_before_ms) return "";
  for (const auto& [name, then] : snapshot_->positions) {
    const auto now = positions.find(name);
    if (now != positions.end() && OffsetsBehind(now->second.source_stable_ends, then.source_ends) > 0) return name;
  }
  return "";
}

}  // namespace flotilla::copy
