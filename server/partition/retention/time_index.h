// A sparse index of a partition's log by append time and size. It has a few hundred entries, however long the log is.
//
//   TimeIndex index({.end = log_start});
//   index.Reach({.end = Offset{17}, .bytes = 900, .appended_ms = now, .seen = clock.Now()}, spacing);  // the log has grown
//   index.Split(position, {...});  // adds samples between two entries
//
// All records before an entry are at least as old as the entry. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/base/clock.h"
#include "storage/base/ids.h"

namespace flotilla::partition {

struct TimeIndexEntry {
  // The entry describes the records before this offset.
  Offset end;
  // Their size, counted from a fixed origin.
  uint64_t bytes = 0;
  // The append time of the last of them.
  int64_t appended_ms = 0;
  // When this node had them, at the latest.
  MonotonicTime seen;
  bool operator==(const TimeIndexEntry&) const = default;
};

class TimeIndex {
 public:
  // The minimum distance between entries, in time or in bytes.
  struct Spacing {
    Duration time;
    uint64_t bytes = 0;
  };

  // `start`: the log begins here.
  explicit TimeIndex(const TimeIndexEntry& start) : start_(start) {}

  const TimeIndexEntry& start() const { return start_; }
  // The entries after the start, in order; the last one is the end of the log.
  const std::vector<TimeIndexEntry>& marks() const { return marks_; }
  bool empty() const { return marks_.empty(); }
  const TimeIndexEntry& end() const { return marks_.empty() ? start_ : marks_.back(); }
  uint64_t bytes() const { return end().bytes - start_.bytes; }

  // Extends the index to the new end of the log.
  void Reach(const TimeIndexEntry& reached, const Spacing& spacing);
  // Advances the start to `log_start`. Between two time index entries the size is interpolated.
  void Trim(Offset log_start);
  // Adds `bytes` to the size of the records before the first entry.
  void AddBefore(uint64_t bytes);
  void BeginAt(int64_t appended_ms) { start_.appended_ms = appended_ms; }
  // Inserts entries before the one at `position`, except those that do not fit after its predecessor. Returns whether any was inserted.
  bool Split(size_t position, const std::vector<TimeIndexEntry>& between);
  // The approximate size of the records appended up to that time.
  uint64_t BytesUntil(int64_t appended_ms) const;

  // Above this count every second entry is dropped, which doubles the spacing.
  static constexpr size_t kMarksMax = 512;

 private:
  void Thin();

  TimeIndexEntry start_;
  std::vector<TimeIndexEntry> marks_;
};

}  // namespace flotilla::partition
