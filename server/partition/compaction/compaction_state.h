// The compaction progress of a partition. It is derived from the log, and is the same on every replica.
//
//   kBegin kept* (kEndSegment kBeginSegment kept*)* kEnd
//
// A compaction is written into the log. It covers all records before the last stable offset at its first entry. The entries that follow
// hold those records that are still the newest of their keys (compacted_records.h), interleaved with new records from producers. They form
// segments (compacted_segments.h), the first of which starts at offset 0. A segment takes effect when it ends: readers of its offsets get
// its records, and the log may be trimmed past the entries that it replaces. So a compaction needs free space for only a segment or two,
// however much data survives. It ends when its segments cover all its offsets. A new leader resumes it from the log.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/compaction/compacted_records.h"
#include "server/partition/compaction/compacted_segments.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// The payload of a kControl entry of a compaction.
struct CompactionStep {
  // Stored: never reused. Older versions read only the first two.
  enum class Kind : uint8_t { kBegin = 1, kEnd = 2, kEndSegment = 3, kBeginSegment = 4 };
  Kind kind = Kind::kBegin;
  int64_t time_ms = 0;  // by the leader's clock
  LogIndex rest = {};   // kEndSegment: the first entry that may hold the records after the segment; 0: not known
  Offset from = {};     // kBeginSegment
};
Bytes EncodeCompactionStep(const CompactionStep& step);
Result<CompactionStep> DecodeCompactionStep(std::string_view payload);

// Where the log ends at some entry.
struct LogEnds {
  Offset stable;  // the last stable offset
  Offset end;
};

// A compaction in progress.
struct Compaction {
  LogIndex begin;  // its first entry
  Offset end;      // it covers the records before this offset
  std::optional<Segment> open = {};
  bool partial = false;  // a transaction was open, so some records from `end` on precede `begin` in the log

  bool Wrote(const Segment& segment) const { return segment.begin >= begin; }
  bool operator==(const Compaction&) const = default;
};

class CompactionState {
 public:
  // Readers of offsets before the compaction point read these.
  const CompactedSegments& compacted() const { return compacted_; }
  const std::optional<Compaction>& running() const { return running_; }
  // Null: the entry's segment was replaced or abandoned.
  const Segment* SegmentOf(const CompactedHeader& header) const;
  // Records from this offset on are not compacted.
  Offset compaction_point() const { return compacted_.end(); }
  // When the last compaction began, by the clock of its leader; 0: never.
  int64_t begun_ms() const { return begun_ms_; }
  // The size and the tombstone count of the records that no compaction covers yet.
  uint64_t new_bytes() const { return new_bytes_; }
  // The part of those that is before the last stable offset, estimated from the number of records.
  struct NewData {
    uint64_t bytes = 0;
    uint64_t tombstones = 0;
  };
  NewData StableNewData(const LogEnds& ends) const;
  // When the oldest remaining tombstone passed the compaction point; 0: there is none.
  int64_t oldest_tombstone_ms() const;

  // --- while a compaction runs
  // The first offset that the compaction has not processed, or nullopt if the compaction may end.
  std::optional<Offset> FirstUncompacted() const;
  // Between segments: the first offset of those remaining records that are earliest in the log.
  Offset OldestUncompacted() const;

  // The log's own clock, advanced by append times and the ends of compactions; monotonic. A reader gets it as its start time.
  int64_t time_ms() const { return time_ms_; }
  // Whether a reader that started at `since_ms` and is at `offset` may have read a record whose tombstone has since been removed.
  bool HasMissed(int64_t since_ms, Offset offset) const { return since_ms < forgotten_since_ms_ && offset < forgotten_end_; }
  // One past the last tombstone that was removed.
  Offset forgotten_end() const { return forgotten_end_; }
  size_t marks() const;

  // --- entries, as they are applied. DATA_LOSS: an entry is inconsistent with the preceding ones.
  void Append(size_t bytes, uint32_t tombstones, int64_t append_timestamp_ms);
  // Adds obsolete marks to `spent`.
  Status Step(const CompactionStep& step, LogIndex index, const LogEnds& ends, std::vector<LogIndex>* spent);
  void Begin(LogIndex index, const LogEnds& ends, int64_t time_ms);
  Status Keep(LogIndex index, const CompactedBatch& compacted, size_t bytes);
  // Abandons the running compaction and discards its open segment.
  void Abandon() { running_.reset(); }

  void EncodeTo(std::string* out) const;
  // CORRUPT_MESSAGE.
  static Result<CompactionState> Decode(std::string_view bytes);
  bool operator==(const CompactionState&) const = default;

 private:
  Status BeginSegment(LogIndex index, Offset from);
  Status EndSegment(LogIndex rest, std::vector<LogIndex>* spent);
  Status End(int64_t time_ms, std::vector<LogIndex>* spent);

  CompactedSegments compacted_;
  std::optional<Compaction> running_;
  int64_t begun_ms_ = 0;
  uint64_t new_bytes_ = 0;
  uint64_t new_tombstones_ = 0;
  int64_t time_ms_ = 0;
  // As in CompactedHeader, but over all tombstones that were ever removed.
  Offset forgotten_end_;
  int64_t forgotten_since_ms_ = 0;
};

}  // namespace flotilla::partition
