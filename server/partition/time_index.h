// Where in a partition's log what was appended when, and how much it takes: a few hundred places, however long the log is.
//
//   Landmarks marks({.end = log_start});
//   marks.Reach({.end = Offset{17}, .bytes = 900, .appended_ms = now, .seen = clock.Now()}, spacing);   // the log has grown
//   marks.Split(place, {...});                                                                          // somebody looked between two of
//   them
//
// A landmark speaks for everything before it: all of that is at least as old. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/base/clock.h"
#include "storage/base/ids.h"

namespace flotilla::partition {

struct TimeIndexEntry {
  // Everything before it...
  Offset end;
  // ... takes so much, counted from some point that does not move,
  uint64_t bytes = 0;
  // was appended by then, as the last record before it says,
  int64_t appended_ms = 0;
  // and was on this node by then.
  MonotonicTime seen;
  bool operator==(const TimeIndexEntry&) const = default;
};

class TimeIndex {
 public:
  // How far landmarks have to be apart, in time or in bytes, to be two.
  struct Spacing {
    Duration time;
    uint64_t bytes = 0;
  };

  // `start`: the log begins here.
  explicit TimeIndex(const TimeIndexEntry& start) : start_(start) {}

  const TimeIndexEntry& start() const { return start_; }
  // Behind the start, in order; the last one is the end of the log.
  const std::vector<TimeIndexEntry>& marks() const { return marks_; }
  bool empty() const { return marks_.empty(); }
  const TimeIndexEntry& end() const { return marks_.empty() ? start_ : marks_.back(); }
  uint64_t bytes() const { return end().bytes - start_.bytes; }

  // The log ends here now.
  void Reach(const TimeIndexEntry& reached, const Spacing& spacing);
  // The log begins here now. Between two landmarks the numbers are estimated.
  void Trim(Offset log_start);
  // What is before the first landmark takes so much more than was known, and the oldest of it was appended then.
  void AddBefore(uint64_t bytes);
  void BeginAt(int64_t appended_ms) { start_.appended_ms = appended_ms; }
  // Others between the one at `place` and the one before it; those that do not fit between them are left out. Whether any did.
  bool Split(size_t position, const std::vector<TimeIndexEntry>& between);
  // What was appended up to then takes, about.
  uint64_t BytesUntil(int64_t appended_ms) const;

  // Above it every other one goes: the others are twice as far apart then.
  static constexpr size_t kMarksMax = 512;

 private:
  void Thin();

  TimeIndexEntry start_;
  std::vector<TimeIndexEntry> marks_;
};

}  // namespace flotilla::partition
