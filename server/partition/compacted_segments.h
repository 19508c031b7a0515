// Where in the log the records before the clean point stand: a list of segments, by offset and without a gap from offset 0 on.
//
//   if (const Segment* segment = kept.Find(offset)) ... read kept entries of `segment->begin` from kept.PositionOf(offset) on ...
//
// In the log, segments stand in any order, and new records between their entries. A copy is cheap, and may go to another thread.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <vector>

#include "storage/base/ids.h"
#include "storage/base/limits.h"

namespace flotilla::partition {

// What a cleaning has kept of one range of offsets. Its entries stand in the log by ascending offset.
struct Segment {
  // Where in the log kept records from some offset on are looked for.
  struct Mark {
    Offset from;
    LogIndex index;
    int64_t before_ms = kNoTimestamp;  // the latest time of the records kept before it
    bool operator==(const Mark&) const = default;
  };

  // A mark for so many bytes of kept records: a reader who comes from nowhere reads as much before what he wants.
  static constexpr uint64_t kBytesPerMark = flotilla::limits::kMiB;
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  LogIndex begin = {};  // the entry that began it; kept entries name it
  // It answers for [from, end). `end` grows while it is written, and `from` when a later cleaning has replaced its first records.
  Offset from = {};
  Offset end = {};
  LogIndex front = {};  // no entry up to this one holds a record of that range
  std::vector<Mark> marks = {};
  uint64_t bytes = 0;  // of its entries; a lower bound once its first records are replaced
  uint64_t forgotten = 0;
  // Deletions that are kept: the earliest time since when one of them is behind the clean point, kNever before the cleaning's end if that
  // is the time. 0: there are none.
  int64_t oldest_tombstone_ms = 0;
  int64_t max_timestamp_ms = kNoTimestamp;  // of the records kept
  Offset forgotten_end = {};
  int64_t forgotten_since_ms = 0;
  int64_t ended_ms = 0;  // when its cleaning ended; 0: it has not

  // The mark at or before `offset`. Null: there is none.
  const Mark* MarkFor(Offset offset) const;
  bool operator==(const Segment&) const = default;
};

class CompactedSegments {
 public:
  CompactedSegments() = default;
  // No entry up to `plain_front` holds a record behind the last segment.
  CompactedSegments(std::vector<Segment> segments, LogIndex plain_front);

  std::span<const Segment> all() const { return segments_ == nullptr ? std::span<const Segment>() : *segments_; }
  bool empty() const { return all().empty(); }
  // The clean point. Records from here on are as they were written.
  Offset end() const { return empty() ? Offset{} : all().back().end; }
  LogIndex plain_front() const { return plain_front_; }
  // Null from the clean point on.
  const Segment* Find(Offset offset) const;
  // From which entry on to look for the record at `offset`, which is at most the clean point.
  LogIndex PositionOf(Offset offset) const;

  // The log may begin behind this entry.
  LogIndex front() const { return front_; }
  // The `begin` of the newest segment. Places that were found under another revision count no longer.
  LogIndex revision() const { return revision_; }
  uint64_t bytes() const { return bytes_; }
  // Whether all are of one cleaning that has ended: then they hold each key once.
  bool settled() const { return settled_; }

  // With `fresh` in the place of what stood for its offsets. It begins where a segment does, or at the clean point. `rest` is the first
  // entry that may hold the records behind it; 0: not known. Adds the marks that nobody needs any more to `spent`.
  CompactedSegments With(Segment fresh, LogIndex rest, std::vector<LogIndex>* spent) const;
  // After their cleaning's end.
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
