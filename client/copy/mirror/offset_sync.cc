#include "client/copy/mirror/offset_sync.h"

namespace flotilla::copy {

void OffsetSync::TakeSnapshot(GroupOffsets offsets, int64_t read_time_ms, CopyPositions positions) {
  snapshot_ = Snapshot{.offsets = std::move(offsets), .read_time_ms = read_time_ms, .positions = std::move(positions)};
}

std::optional<OffsetCommitResult> OffsetSync::CommitIfReached(const CopyPositions& positions, const Commit& commit) {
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

  OffsetCommitResult result{.read_time_ms = snapshot_->read_time_ms};
  std::map<std::string, Committed> committed;
  for (const auto& [group, offsets] : snapshot_->offsets) {
    const Committed& before = committed_[group];
    Committed after;
    std::vector<CommittedOffset> changed;
    for (const CommittedOffset& offset : offsets) {
      const auto topic = snapshot_->positions.find(offset.topic);
      if (topic == snapshot_->positions.end() || !positions.contains(offset.topic)) continue;
      const auto key = std::make_pair(topic->second.incarnation, offset.partition);
      if (const auto known = before.find(key); known == before.end() || known->second != offset) changed.push_back(offset);
      after[key] = offset;
    }
    const Error error = changed.empty() ? Error() : commit(group, changed);
    if (error.ok()) committed[group] = std::move(after);
    else if (error.reason() == "CONSUMER_GROUP_ACTIVE") result.active_groups.push_back(group);
    else if (result.error.ok()) result.error = error.Prefixed("group " + group);
  }
  committed_ = std::move(committed);
  snapshot_.reset();
  return result;
}

}  // namespace flotilla::copy
