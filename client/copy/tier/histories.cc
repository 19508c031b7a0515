#include "client/copy/tier/histories.h"

#include <algorithm>
#include <array>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/tier/tier_catalog.h"

namespace flotilla::copy {
namespace {

constexpr Duration kComparisonPollTimeout = std::chrono::milliseconds(100);

std::string PathOfObject(const StoredLog& log, const StoredObject& object) { return log.folder + tier::FileName(object.id); }

// Equal for two objects that have the same records at the offsets `shared`.
struct Fingerprint {
  uint32_t last_checksum = 0;
  // A transaction that was open at a snapshot has the same records in both histories, and perhaps another outcome.
  std::vector<std::pair<Offset, Offset>> aborted = {};
  bool operator==(const Fingerprint&) const = default;
};

flotilla::Result<Fingerprint> ReadFingerprint(const tier::PartitionObjects& objects, const StoredObject& object, tier::OffsetRange shared) {
  FLOTILLA_ASSIGN_OR_RETURN(const tier::Footer footer, objects.ReadFooter(object.id, object.size_bytes));
  const auto block = tier::FirstEndingAfter(footer.blocks, shared.end - 1);
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, objects.ReadBlocks(object.id, {block, block + 1}));
  const auto last = std::ranges::partition_point(entries, [shared](const auto& entry) { return entry.header.end_offset() < shared.end; });
  Fingerprint fingerprint{.last_checksum = last->header.checksum};
  for (const auto& [first, end] : footer.aborted) {
    if (first < shared.end && shared.first < end)
      fingerprint.aborted.emplace_back(std::max(first, shared.first), std::min(end, shared.end));
  }
  return fingerprint;
}

// Nothing: it has only aborted records and transaction markers.
flotilla::Result<std::optional<RecordMark>> LastCommittedRecord(const tier::PartitionObjects& objects, const StoredObject& object) {
  FLOTILLA_ASSIGN_OR_RETURN(const tier::Footer footer, objects.ReadFooter(object.id, object.size_bytes));
  for (auto end = footer.blocks.end(); end != footer.blocks.begin(); --end) {
    FLOTILLA_ASSIGN_OR_RETURN(std::vector<storage::Entry> entries, objects.ReadBlocks(object.id, {end - 1, end}));
    tier::HideAborted(footer.aborted, entries);
    const auto last = std::find_if(entries.rbegin(), entries.rend(), [](const auto& entry) { return entry.header.has_records(); });
    if (last == entries.rend()) continue;
    return std::optional(RecordMark{.offset = SignedOffset(last->header.end_offset()) - 1,
                                    .append_timestamp_ms = storage::DecodeBatchHeader(last->payload.view())->append_timestamp_ms});
  }
  return std::optional<RecordMark>();
}

// Nothing: the cluster has a hole there.
Result<std::optional<Chunk>> ReadChunkAt(Source& cluster, const ReadFrom& partition, int64_t offset, const Clock& clock, Duration timeout) {
  const std::unique_ptr<Reader> reader = cluster.NewReader();
  reader->Open(NewCursorId(), partition, offset);
  for (const MonotonicTime deadline = clock.Now() + timeout; clock.Now() < deadline;) {
    for (ReadEvent& event : reader->Poll(1, kComparisonPollTimeout)) {
      if (event.chunk || event.hole) return std::move(event.chunk);
      if (!event.error.ok() && !event.retrying) return event.error;
    }
  }
  return BackupError(client::ErrorCode::kDeadlineExceeded, client::reasons::kTimedOut,
                     "the cluster has not returned offset " + std::to_string(offset));
}

// As in Raft, a log that has an object's last record has all its records.
bool HasOtherRecords(const Chunk& of_cluster, const StoredObject& object, const std::optional<RecordMark>& last_record) {
  if (last_record) return !DivergenceCheck{.last_record = last_record}.Matches(of_cluster);
  return !of_cluster.batches.empty() && of_cluster.batches.front().base_offset < SignedOffset(object.id.end);
}

}  // namespace

Result<PartitionOffsets> ReadOffsetsOf(Source& cluster, const ReadFrom& partition) {
  SourceTopic topic{.key = partition.topic, .partition_count = partition.partition + 1};
  for (int32_t other = 0; other < partition.partition; ++other) topic.skipped_partitions.insert(other);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<PartitionOffsets> offsets, cluster.ListOffsets(topic));
  return offsets.at(static_cast<size_t>(partition.partition));
}

Result<std::optional<std::string>> Histories::FindSecond(const StoredLog& log, bool epoch_is_chosen) {
  std::vector<StoredObject> hidden = log.unused;
  for (const LogPiece& piece : log.pieces) {
    if (piece.end < piece.object.id.end) hidden.push_back(piece.object);
  }
  for (const StoredObject& object : hidden) {
    if (object.id.end <= log.start || log.pieces.empty()) continue;
    // The piece with its last offset, or else the nearest one.
    const auto after = std::ranges::lower_bound(log.pieces, object.id.end, {}, &LogPiece::end);
    const LogPiece& piece = after == log.pieces.end() ? log.pieces.back() : *after;
    if (epoch_is_chosen && piece.object.id.term != object.id.term) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const bool differs, Differs(log, object, piece));
    if (!differs) continue;
    std::string message = "the store has two histories, as after a rollback or an unsafe recovery, and hides records of " +
                          PathOfObject(log, object) + "; `flotilla tier verify --cluster` finds the abandoned one";
    if (piece.object.id.term != object.id.term) {
      message += "; without the cluster, choose with --max-epoch " + std::to_string(object.id.term.value()) + " or a later one";
    }
    return std::optional(std::move(message));
  }
  return std::optional<std::string>();
}

Result<bool> Histories::Differs(const StoredLog& log, const StoredObject& hidden, const LogPiece& piece) {
  const Offset last = hidden.id.end - 1;
  if (last < piece.first || last >= piece.end) return true;
  std::string pair = PathOfObject(log, hidden) + PathOfObject(log, piece.object);
  if (equal_.contains(pair)) return false;
  const tier::PartitionObjects objects(store_, log.folder);
  const tier::OffsetRange shared{.first = std::max(hidden.id.first, piece.object.id.first), .end = hidden.id.end};
  const std::array fingerprints = {ReadFingerprint(objects, hidden, shared), ReadFingerprint(objects, piece.object, shared)};
  for (const flotilla::Result<Fingerprint>& fingerprint : fingerprints) {
    if (IsUnreadableObject(fingerprint.status())) return false;
    if (!fingerprint.ok()) return ErrorOfStore(fingerprint.status());
  }
  if (*fingerprints[0] != *fingerprints[1]) return true;
  equal_.insert(std::move(pair));
  return false;
}

Result<std::vector<std::string>> Histories::FindAbandoned(const StoredLog& log, Offset after, Source& cluster, const ReadFrom& partition,
                                                          const Clock& clock, Duration timeout) {
  std::vector<std::string> paths;
  std::vector<StoredObject> listed = log.unused;
  for (const LogPiece& piece : log.pieces) listed.push_back(piece.object);
  std::erase_if(listed, [after](const StoredObject& object) { return object.id.end <= after; });
  if (listed.empty()) return paths;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets offsets, ReadOffsetsOf(cluster, partition));
  const auto is_abandoned = [&](const StoredObject& object) -> Result<bool> {
    if (SignedOffset(object.id.end) > offsets.last_stable_offset) return true;  // a leader uploads nothing beyond it
    const auto last = LastCommittedRecord(tier::PartitionObjects(store_, log.folder), object);
    if (IsUnreadableObject(last.status())) return false;
    if (!last.ok()) return ErrorOfStore(last.status());
    const int64_t offset = *last ? (*last)->offset : SignedOffset(object.id.first);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::optional<Chunk> chunk, ReadChunkAt(cluster, partition, offset, clock, timeout));
    return chunk && HasOtherRecords(*chunk, object, *last);
  };
  for (const StoredObject& object : listed) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const bool abandoned, is_abandoned(object));
    if (abandoned) paths.push_back(PathOfObject(log, object));
  }
  std::ranges::sort(paths);
  return paths;
}

}  // namespace flotilla::copy
