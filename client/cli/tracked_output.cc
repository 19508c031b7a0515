#include "client/cli/tracked_output.h"

#include <poll.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <climits>

namespace flotilla::cli {

void TrackedOutput::EndRecord(int32_t partition, int64_t next_offset) {
  limit_ = text_start_ + text_.view().size();
  marks_.push_back({.end = limit_, .partition = partition, .next_offset = next_offset});
}

void TrackedOutput::Skip(int32_t partition, int64_t next_offset) {
  marks_.push_back({.end = limit_, .partition = partition, .next_offset = next_offset, .is_record = false});
}

bool TrackedOutput::Write(Duration timeout) {
  if (pipe_ < 0) return WriteUpTo(limit_);
  const MonotonicTime deadline = SystemClock().Now() + timeout;
  while (written_ < limit_) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - SystemClock().Now());
    pollfd output{.fd = pipe_, .events = POLLOUT, .revents = 0};
    if (::poll(&output, 1, std::max(0, static_cast<int>(left.count()))) <= 0) return false;
    // A writable pipe takes PIPE_BUF bytes without blocking. A write ends where a record does, if one ends in it.
    uint64_t end = std::min<uint64_t>(limit_, written_ + PIPE_BUF);
    const auto after = FirstMarkAfter(end);
    if (after != marks_.begin() && std::prev(after)->end > written_) end = std::prev(after)->end;
    if (!WriteUpTo(end)) return false;
  }
  return true;
}

void TrackedOutput::DropUnwritten() {
  auto first_dropped = FirstMarkAfter(written_);
  const uint64_t whole_records_end = first_dropped == marks_.begin() ? records_read_end_ : std::prev(first_dropped)->end;
  limit_ = whole_records_end < written_ ? (first_dropped++)->end : written_;
  marks_.erase(first_dropped, marks_.end());
}

void TrackedOutput::Flush() { WriteUpTo(limit_); }

bool TrackedOutput::WriteUpTo(uint64_t position) {
  if (position == written_) return true;
  out_ << text_.view().substr(written_ - text_start_, position - written_) << std::flush;
  if (!out_) return false;
  written_ = position;
  if (written_ == limit_) {
    text_.str({});
    text_start_ = written_;
  }
  return true;
}

std::map<int32_t, int64_t> TrackedOutput::TakeOffsets() {
  // Bytes of other writers to the same pipe make our records count as read later, never earlier.
  int unread = 0;
  if (pipe_ < 0 || ::ioctl(pipe_, FIONREAD, &unread) == 0) {
    read_ = std::max(read_, written_ - std::min(written_, static_cast<uint64_t>(unread)));
  }
  std::map<int32_t, int64_t> offsets;
  for (; !marks_.empty() && marks_.front().end <= read_; marks_.pop_front()) {
    const Mark& mark = marks_.front();
    if (mark.next_offset) offsets[mark.partition] = *mark.next_offset;
    if (mark.is_record) ++records_read_;
    records_read_end_ = mark.end;
  }
  return offsets;
}

void TrackedOutput::Forget(int32_t partition) {
  for (Mark& mark : marks_) {
    if (mark.partition == partition) mark.next_offset.reset();
  }
}

uint64_t TrackedOutput::UnreadRecords(std::optional<int32_t> partition) const {
  const auto counts = [partition](const Mark& mark) { return mark.is_record && (!partition || mark.partition == *partition); };
  return static_cast<uint64_t>(std::count_if(marks_.begin(), marks_.end(), counts));
}

std::deque<TrackedOutput::Mark>::iterator TrackedOutput::FirstMarkAfter(uint64_t position) {
  return std::partition_point(marks_.begin(), marks_.end(), [position](const Mark& mark) { return mark.end <= position; });
}

}  // namespace flotilla::cli
