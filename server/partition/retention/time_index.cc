#include "server/partition/retention/time_index.h"

#include <algorithm>

namespace flotilla::partition {
namespace {

// Linear interpolation: the fraction of `whole` that corresponds to `at` within [from, to].
uint64_t Share(uint64_t whole, uint64_t from, uint64_t to, uint64_t at) {
  if (at <= from || to <= from) return 0;
  if (at >= to) return whole;
  return static_cast<uint64_t>(static_cast<double>(whole) * static_cast<double>(at - from) / static_cast<double>(to - from));
}

}  // namespace

void TimeIndex::Reach(const TimeIndexEntry& reached, const Spacing& spacing) {
  if (reached.end <= end().end) return;
  if (!marks_.empty()) {
    // The last entry advances while it is close to its predecessor.
    const TimeIndexEntry& before = marks_.size() > 1 ? marks_[marks_.size() - 2] : start_;
    if (reached.seen - before.seen < spacing.time && reached.bytes - before.bytes < spacing.bytes) marks_.pop_back();
  }
  marks_.push_back(reached);
  if (marks_.size() > kMarksMax) Thin();
}

void TimeIndex::Thin() {
  size_t kept = 0;
  for (size_t i = marks_.size() % 2 == 0 ? 1 : 0; i < marks_.size(); i += 2) marks_[kept++] = marks_[i];
  marks_.resize(kept);
}

void TimeIndex::Trim(Offset log_start) {
  if (log_start <= start_.end) return;
  const auto next = std::find_if(marks_.begin(), marks_.end(), [log_start](const TimeIndexEntry& mark) { return mark.end > log_start; });
  if (next != marks_.begin()) start_ = *std::prev(next);
  marks_.erase(marks_.begin(), next);
  if (start_.end == log_start) return;
  if (!marks_.empty()) {
    const TimeIndexEntry& after = marks_.front();
    start_.bytes += Share(after.bytes - start_.bytes, start_.end.value(), after.end.value(), log_start.value());
  }
  start_.end = log_start;
}

void TimeIndex::AddBefore(uint64_t bytes) {
  for (TimeIndexEntry& mark : marks_) mark.bytes += bytes;
}

bool TimeIndex::Split(size_t position, const std::vector<TimeIndexEntry>& between) {
  if (position >= marks_.size()) return false;
  std::vector<TimeIndexEntry> fitting;
  TimeIndexEntry last = position == 0 ? start_ : marks_[position - 1];
  const TimeIndexEntry after = marks_[position];
  for (TimeIndexEntry mark : between) {
    if (mark.end <= last.end || mark.end >= after.end) continue;
    mark.bytes = std::clamp(mark.bytes, last.bytes, after.bytes);
    fitting.push_back(mark);
    last = mark;
  }
  marks_.insert(marks_.begin() + static_cast<std::ptrdiff_t>(position), fitting.begin(), fitting.end());
  return !fitting.empty();
}

uint64_t TimeIndex::BytesUntil(int64_t appended_ms) const {
  const TimeIndexEntry* before = &start_;
  for (const TimeIndexEntry& mark : marks_) {
    if (mark.appended_ms > appended_ms) {
      const int64_t begin = std::min(before->appended_ms, appended_ms);
      const uint64_t part =
          Share(mark.bytes - before->bytes, 0, static_cast<uint64_t>(mark.appended_ms - begin), static_cast<uint64_t>(appended_ms - begin));
      return before->bytes - start_.bytes + part;
    }
    before = &mark;
  }
  return bytes();
}

}  // namespace flotilla::partition
