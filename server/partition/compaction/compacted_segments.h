// Locates the records before the compaction point: a list of segments in offset order, contiguous from offset 0.
//
//   if (const Segment* segment = compacted.Find(offset)) ... read its entries, starting at compacted.PositionOf(offset) ...
//
// In the log, segments are in any order, interleaved with new records. A copy is cheap, and may be passed to another thread.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <vector>

#include "storage/base/ids.h"
#include "storage/base/limits.h"

namespace flotilla::partition {

// The compacted records of one range of offsets. Its entries are in the log in offset order.
struct Segment {
  // A sparse index entry: where in the log the search for an offset starts.
  struct Mark {
    Offset from;
    LogIndex index;
    int64_t before_ms = kNoTimestamp;  // the latest time of the compacted records before it
    bool operator==(const Mark&) const = default;
  };

  // One mark per this many bytes of compacted records. A reader that seeks reads at most this much before its record.
  static constexpr uint64_t kBytesPerMark = flotilla::limits::kMiB;
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  LogIndex begin = {};  // the entry that began it; compacted entries name it
  // It covers [from, end). `end` grows while it is written, and `from` when a later compaction has replaced its first records.
  Offset from = {};
  Offset end = {};
  LogIndex front = {};  // no entry up to this one holds a record of that range
  std::vector<Mark> marks = {};
  uint64_t bytes = 0;  // of its entries; a lower bound once its first records are replaced
  uint64_t forgotten = 0;
  // When its oldest tombstone passed the compaction point; kNever if that happens at the end of the running compaction. 0: it has none.
  int64_t oldest_tombstone_ms = 0;
  int64_t max_timestamp_ms = kNoTimestamp;  // of the compacted records
  Offset forgotten_end = {};
  int64_t forgotten_since_ms = 0;
  int64_t ended_ms = 0;  // when its compaction ended; 0: it has not

  // The mark at or before `offset`. Null: there is none.
  const Mark* MarkFor(Offset offset) const;
  bool operator==(const Segment&) const = default;
};

class CompactedSegments {
 public:
  CompactedSegments() = default;
  // No entry up to `plain_front` holds a record after the last segment.
  CompactedSegments(std::vector<Segment> segments, LogIndex plain_front);

  std::span<const Segment> all() const { return segments_ == nullptr ? std::span<const Segment>() : *segments_; }
  bool empty() const { return all().empty(); }
  // The compaction point. Records from this offset on are not compacted.
  Offset end() const { return empty() ? Offset{} : all().back().end; }
  LogIndex plain_front() const { return plain_front_; }
  // Null from the compaction point on.
  const Segment* Find(Offset offset) const;
  // The entry at which the search for `offset` starts. `offset` is at most the compaction point.
  LogIndex PositionOf(Offset offset) const;

  // The log may be trimmed up to and including this entry.
  LogIndex front() const { return front_; }
  // The `begin` of the newest segment. Positions that were found under another revision are invalid.
  LogIndex revision() const { return revision_; }
  uint64_t bytes() const { return bytes_; }
  // Whether all segments belong to one finished compaction. Each key then occurs at most once.
  bool settled() const { return settled_; }

  // Returns a copy in which `fresh` replaces its range of offsets. `fresh` begins where a segment does, or at the compaction point. `rest`
  // is the first entry that may hold the records after it; 0: not known. Adds obsolete marks to `spent`.
  CompactedSegments With(Segment fresh, LogIndex rest, std::vector<LogIndex>* spent) const;
  // Returns a copy in which the compaction of all segments has ended at `ended_ms`.
  CompactedSegments Ended(int64_t ended_ms) const;

  bool operator==(const CompactedSegments& other) const;

 private:
  std::shared_ptr<const std::vector<Segment>> segments_;
  LogIndex plain_front_;
  LogIndex front_;
  LogIndex revision_;
  uint64_t bytes_ = 0;
  bool settled_ = true;
};

}  // namespace flotilla::partition
