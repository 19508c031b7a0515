// Compacted records: the surviving records, which compaction appends to the log again so that the earlier entries can be deleted. Their
// offsets, timestamps and bytes do not change.
//
//   CompactedWriter writer;
//   writer.Add(record, origin, offset, ...);                 // by ascending offset
//   Bytes payload = std::move(writer).Finish(header);        // of a kData entry that claims no records
//   ...
//   Result<CompactedBatch> batch = DecodeCompacted(entry.payload);     // runs of records, with gaps between them
//
// Grammar: README.md. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/partition/batch.h"
#include "server/partition/record_walk.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/log/entry.h"

namespace flotilla::partition {

// The header of an entry with compacted records.
struct CompactedHeader {
  LogIndex pass;  // identifies the segment: the index of the entry that began it
  Offset from;    // these offsets were scanned: [from, to)
  Offset to;
  uint32_t forgotten = 0;  // not 0: some keys were removed completely
  // One past the offset of the last removed tombstone, and when the latest removed tombstone passed the compaction point.
  Offset forgotten_end;
  int64_t forgotten_since_ms = 0;
  // The key index rows are not updated for these records; the records are found by their offsets (compacted_positions.h).
  bool rows_stay = false;
  // The codec that compresses all runs as one frame. Used only with `rows_stay`.
  Codec codec = Codec::kNone;
  bool operator==(const CompactedHeader&) const = default;
};

// The leader epoch and the time of a record's original append.
struct Origin {
  Term leader_epoch;
  TimestampType timestamp_type = TimestampType::kCreateTime;
  int64_t append_timestamp_ms = 0;
  bool operator==(const Origin&) const = default;
};

// Consecutive records of one origin. Readers get them as a batch.
struct CompactedRun {
  Offset base_offset;
  uint32_t record_count = 0;
  Term leader_epoch;
  int64_t min_timestamp_ms = kNoTimestamp;
  int64_t max_timestamp_ms = kNoTimestamp;
  // When its tombstones passed the compaction point. 0: it has none.
  int64_t deleted_since_ms = 0;
  BatchHeader header;
  Bytes records;
  // Their keys have newer records, which are within the topic's minimum compaction lag.
  bool replaced = false;

  Offset end_offset() const { return base_offset + record_count; }
  Origin origin() const {
    return {.leader_epoch = leader_epoch, .timestamp_type = header.timestamp_type, .append_timestamp_ms = header.append_timestamp_ms};
  }
};
struct CompactedBatch {
  CompactedHeader header;
  std::vector<CompactedRun> runs;  // ascending
};

inline constexpr size_t kCompactedHeaderBytes = 56;
inline constexpr size_t kCompactedRunBytes = 48 + kBatchHeaderBytes;
// The largest batch that a compacted topic accepts: its records must fit into one compacted entry.
inline constexpr size_t kCompactedRecordsBytesMax = limits::kEntryPayloadBytesMax - kCompactedHeaderBytes - kCompactedRunBytes;

// A value of CompactedRun::deleted_since_ms that stands for the end of the compaction that wrote the run.
inline constexpr int64_t kDeletedNow = -1;

// Whether the entry holds compacted records.
inline bool IsCompactedEntry(const storage::EntryHeader& header) {
  return header.kind == storage::EntryKind::kData && header.record_count == 0;
}

// CORRUPT_MESSAGE. The returned runs are always uncompressed.
Result<CompactedHeader> DecodeCompactedHeader(std::string_view payload);
Result<CompactedBatch> DecodeCompacted(const Bytes& payload);

// The uncompressed records of a kData entry. New records are returned as one run. DATA_LOSS.
Result<CompactedBatch> OpenEntry(const storage::Entry& entry);

// Calls `visit(record, offset)` for each record that has an indexable key, and is not known to be replaced.
template <typename Visit>
void ForEachKeyOf(const CompactedBatch& batch, Visit visit) {
  for (const CompactedRun& run : batch.runs) {
    if (run.replaced) continue;
    Offset offset = run.base_offset;
    for (RecordWalk walk(run.records.view()); walk.Next(); ++offset) {
      if (walk.record().indexable()) visit(walk.record(), offset);
    }
  }
}

class CompactedWriter {
 public:
  // `deleted_since_ms`, for a tombstone, and `replaced`: as in CompactedRun.
  void Add(const RecordView& record, const Origin& origin, Offset offset, int64_t deleted_since_ms, bool replaced = false);
  // The uncompressed size of the runs so far.
  size_t bytes() const { return runs_.size() + (records_ == 0 ? 0 : kCompactedRunBytes + bytes_.size()); }
  // The runs stay uncompressed if the header's codec would not make them smaller.
  Bytes Finish(const CompactedHeader& header) &&;

 private:
  void EndRun();

  std::string runs_;
  uint32_t count_ = 0;
  // The run that is being written.
  Offset base_offset_;
  uint32_t records_ = 0;
  Origin origin_;
  int64_t min_timestamp_ms_ = kNoTimestamp;
  int64_t max_timestamp_ms_ = kNoTimestamp;
  bool replaced_ = false;
  bool deletes_ = false;
  int64_t deleted_since_ms_ = 0;
  std::string bytes_;
};

}  // namespace flotilla::partition
