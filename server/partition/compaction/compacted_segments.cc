#include "server/partition/compaction/compacted_segments.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace flotilla::partition {
namespace {

void NoteSpent(std::span<const Segment::Mark> marks, std::vector<LogIndex>* spent) {
  for (const Segment::Mark& mark : marks) spent->push_back(mark.index);
}

// `old` without its records before `from`.
Segment RestOf(Segment old, Offset from, LogIndex front, std::vector<LogIndex>* spent) {
  const Segment::Mark* first = old.MarkFor(from);
  const auto passed = first == nullptr ? 0 : first - old.marks.data();
  NoteSpent(std::span(old.marks).first(static_cast<size_t>(passed)), spent);
  old.marks.erase(old.marks.begin(), old.marks.begin() + passed);
  old.from = from;
  old.front = std::max(old.front, front);
  // All records after the first mark may be replaced, and few may follow the last mark.
  old.bytes = std::min(old.bytes, (std::max<size_t>(old.marks.size(), 2) - 2) * Segment::kBytesPerMark);
  return old;
}

}  // namespace

const Segment::Mark* Segment::MarkFor(Offset offset) const {
  const auto behind = std::upper_bound(marks.begin(), marks.end(), offset, [](Offset at, const Mark& mark) { return at < mark.from; });
  return behind == marks.begin() ? nullptr : &*std::prev(behind);
}

CompactedSegments::CompactedSegments(std::vector<Segment> segments, LogIndex plain_front)
    : segments_(std::make_shared<const std::vector<Segment>>(std::move(segments))), plain_front_(plain_front), front_(plain_front) {
  for (const Segment& segment : all()) {
    front_ = std::min(front_, segment.front);
    revision_ = std::max(revision_, segment.begin);
    bytes_ += segment.bytes;
    settled_ = settled_ && segment.ended_ms != 0;
  }
}

const Segment* CompactedSegments::Find(Offset offset) const {
  const std::span<const Segment> segments = all();
  const auto found = std::partition_point(segments.begin(), segments.end(), [offset](const Segment& each) { return each.end <= offset; });
  return found == segments.end() ? nullptr : &*found;
}

LogIndex CompactedSegments::PositionOf(Offset offset) const {
  const Segment* segment = Find(offset);
  if (segment == nullptr) return plain_front_ + 1;
  const Segment::Mark* mark = segment->MarkFor(offset);
  return std::max(segment->front + 1, mark == nullptr ? LogIndex{} : mark->index);
}

CompactedSegments CompactedSegments::With(Segment fresh, LogIndex rest, std::vector<LogIndex>* spent) const {
  const LogIndex rest_front = rest == LogIndex{} ? rest : rest - 1;
  const LogIndex plain_front = fresh.end >= end() ? std::max(plain_front_, rest_front) : plain_front_;
  std::vector<Segment> before;
  std::vector<Segment> behind;
  for (const Segment& old : all()) {
    if (old.from < fresh.from) {
      before.push_back(old);
    } else if (old.end > fresh.end) {
      behind.push_back(old.from < fresh.end ? RestOf(old, fresh.end, rest_front, spent) : old);
    } else {
      NoteSpent(old.marks, spent);
      if (old.ended_ms == 0) fresh.forgotten += old.forgotten;  // their rows are searched for when the compaction ends
    }
  }
  before.push_back(std::move(fresh));
  std::move(behind.begin(), behind.end(), std::back_inserter(before));
  return {std::move(before), plain_front};
}

CompactedSegments CompactedSegments::Ended(int64_t ended_ms) const {
  std::vector<Segment> segments(all().begin(), all().end());
  for (Segment& segment : segments) {
    segment.ended_ms = ended_ms;
    if (segment.oldest_tombstone_ms == Segment::kNever) segment.oldest_tombstone_ms = ended_ms;
  }
  return {std::move(segments), plain_front_};
}

bool CompactedSegments::operator==(const CompactedSegments& other) const {
  return plain_front_ == other.plain_front_ && std::equal(all().begin(), all().end(), other.all().begin(), other.all().end());
}

}  // namespace flotilla::partition
