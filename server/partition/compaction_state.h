// How far a partition that keeps the newest record of each key is cleaned: derived from its log, the same on every replica.
//
//   kBegin kept* (kEndSegment kBeginSegment kept*)* kEnd
//
// A cleaning is written into the log. Its first entry draws the line: it is about all records before it. Then come entries with those of
// them that are still the newest of their keys (compacted_records.h), among the new records that producers write meanwhile. They come in
// segments (compacted_segments.h), the first one from offset 0 on. A segment counts from its end on: readers of its offsets are given what
// it kept, and the log may be cut behind what it replaces. So a cleaning needs room for a segment or two, however much stays. It ends when
// every offset before its line is in one of its segments. Whoever leads goes on where the log says.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/compacted_records.h"
#include "server/partition/compacted_segments.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// The payload of a kControl entry of a cleaning.
struct CompactionStep {
  // Stored: never reused. Older programs read only the first two.
  enum class Kind : uint8_t { kBegin = 1, kEnd = 2, kEndSegment = 3, kBeginSegment = 4 };
  Kind kind = Kind::kBegin;
  int64_t time_ms = 0;  // by the leader's clock
  LogIndex rest = {};   // kEndSegment: the first entry that may hold the records behind the segment; 0: not known
  Offset from = {};     // kBeginSegment
};
Bytes EncodeCompactionStep(const CompactionStep& step);
Result<CompactionStep> DecodeCompactionStep(std::string_view payload);

// One that has begun and not ended.
struct Compaction {
  LogIndex begin;  // its first entry
  Offset end;      // it is about the records before this one
  std::optional<Segment> open = {};

  bool Wrote(const Segment& segment) const { return segment.begin >= begin; }
  bool operator==(const Compaction&) const = default;
};

class CompactionState {
 public:
  // What readers of old offsets are given.
  const CompactedSegments& compacted() const { return compacted_; }
  const std::optional<Compaction>& running() const { return running_; }
  // Null: the beginning of that entry counts no longer.
  const Segment* SegmentOf(const CompactedHeader& header) const;
  // Records from here on are as they were written.
  Offset compaction_point() const { return compacted_.end(); }
  // When the last cleaning began, by the clock of its leader; 0: never.
  int64_t begun_ms() const { return begun_ms_; }
  // Of records that no cleaning is about yet.
  uint64_t new_bytes() const { return new_bytes_; }
  uint64_t new_tombstones() const { return new_tombstones_; }
  // The earliest time since when a deletion that is kept has been behind the clean point; 0: there is none.
  int64_t oldest_tombstone_ms() const;

  // --- while a cleaning runs
  // The first offset that it has not come by. Nothing: it may end.
  std::optional<Offset> FirstUncompacted() const;
  // Between segments: where those of the records begin that are left, and stand first in the log.
  Offset OldestUncompacted() const;

  // The log's own time: append times and the ends of cleanings, never backwards. Who reads gets it as the time since when he reads.
  int64_t time_ms() const { return time_ms_; }
  // Who reads since `since_ms` and is at `offset` may have read a record before it was deleted, and will not meet the deletion any more.
  bool HasMissed(int64_t since_ms, Offset offset) const { return since_ms < forgotten_since_ms_ && offset < forgotten_end_; }
  // One past the last deletion that was let go.
  Offset forgotten_end() const { return forgotten_end_; }
  size_t marks() const;

  // --- entries, as they are applied. DATA_LOSS: one does not follow what came before.
  void Append(size_t bytes, uint32_t tombstones, int64_t append_timestamp_ms);
  // `end`: of the log at that entry. Adds the marks that nobody needs any more to `spent`.
  Status Step(const CompactionStep& step, LogIndex index, Offset end, std::vector<LogIndex>* spent);
  void Begin(LogIndex index, Offset end, int64_t time_ms);
  Status Keep(LogIndex index, const CompactedBatch& compacted, size_t bytes);
  // The one that runs will not end. Its open segment counts for nothing.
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
  // Of all deletions that were ever let go.
  Offset forgotten_end_;
  int64_t forgotten_since_ms_ = 0;
};

}  // namespace flotilla::partition
