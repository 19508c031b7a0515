#include "server/partition/compaction/compaction_state.h"

#include <algorithm>
#include <utility>

namespace flotilla::partition {
namespace {

Status Unexpected(const std::string& what) {
  return Status(Reason::kDataLoss, what + " is inconsistent with the compaction's earlier entries");
}

}  // namespace

// --- Views

const Segment* CompactionState::SegmentOf(const CompactedHeader& header) const {
  if (running_ && running_->open && running_->open->begin == header.pass) return &*running_->open;
  const Segment* segment = compacted_.Find(header.from);
  return segment != nullptr && segment->begin == header.pass ? segment : nullptr;
}

int64_t CompactionState::oldest_tombstone_ms() const {
  int64_t oldest_ms = 0;
  for (const Segment& segment : compacted_.all()) {
    if (segment.oldest_tombstone_ms != 0 && (oldest_ms == 0 || segment.oldest_tombstone_ms < oldest_ms)) {
      oldest_ms = segment.oldest_tombstone_ms;
    }
  }
  return oldest_ms;
}

CompactionState::NewData CompactionState::StableNewData(const LogEnds& ends) const {
  if (ends.stable == ends.end) return {.bytes = new_bytes_, .tombstones = new_tombstones_};
  const double unstable = static_cast<double>(ends.end - ends.stable) / static_cast<double>(ends.end - compaction_point());
  const auto stable_part = [unstable](uint64_t all) {
    return all - std::min(all, static_cast<uint64_t>(static_cast<double>(all) * unstable));
  };
  return {.bytes = stable_part(new_bytes_), .tombstones = stable_part(new_tombstones_)};
}

std::optional<Offset> CompactionState::FirstUncompacted() const {
  const std::optional<Segment>& open = running_->open;
  for (Offset at; at < running_->end;) {
    const Segment* segment = open && open->from <= at && at < open->end ? &*open : compacted_.Find(at);
    if (segment == nullptr || !running_->Wrote(*segment)) return at;
    at = segment->end;
  }
  return std::nullopt;
}

Offset CompactionState::OldestUncompacted() const {
  const Segment* oldest = nullptr;
  for (const Segment& segment : compacted_.all()) {
    if (!running_->Wrote(segment) && (oldest == nullptr || segment.front < oldest->front)) oldest = &segment;
  }
  const bool plain_is_left = compaction_point() < running_->end;
  return oldest == nullptr || (plain_is_left && compacted_.plain_front() < oldest->front) ? compaction_point() : oldest->from;
}

size_t CompactionState::marks() const {
  size_t marks = running_ && running_->open ? running_->open->marks.size() : 0;
  for (const Segment& segment : compacted_.all()) marks += segment.marks.size();
  return marks;
}

// --- Entries

void CompactionState::Append(size_t bytes, uint32_t tombstones, int64_t append_timestamp_ms) {
  new_bytes_ += bytes;
  new_tombstones_ += tombstones;
  time_ms_ = std::max(time_ms_, append_timestamp_ms);
}

Status CompactionState::Step(const CompactionStep& step, LogIndex index, const LogEnds& ends, std::vector<LogIndex>* spent) {
  switch (step.kind) {
    case CompactionStep::Kind::kBegin: Begin(index, ends, step.time_ms); break;
    case CompactionStep::Kind::kEndSegment: return EndSegment(step.rest, spent);
    case CompactionStep::Kind::kBeginSegment: return BeginSegment(index, step.from);
    case CompactionStep::Kind::kEnd: return End(step.time_ms, spent);
  }
  return {};
}

void CompactionState::Begin(LogIndex index, const LogEnds& ends, int64_t time_ms) {
  if (running_) return;  // leaders resume the running compaction
  running_ = {.begin = index, .end = ends.stable, .open = Segment{.begin = index, .front = index}, .partial = ends.stable < ends.end};
  begun_ms_ = time_ms;
  const NewData covered = StableNewData(ends);
  new_bytes_ -= covered.bytes;
  new_tombstones_ -= covered.tombstones;
}

Status CompactionState::BeginSegment(LogIndex index, Offset from) {
  const Segment* old = compacted_.Find(from);
  if (!running_ || running_->open || from >= running_->end || from != (old == nullptr ? compaction_point() : old->from)) {
    return Unexpected("a segment from offset " + std::to_string(from.value()));
  }
  running_->open = {.begin = index, .from = from, .end = from, .front = index};
  return {};
}

Status CompactionState::Keep(LogIndex index, const CompactedBatch& compacted, size_t bytes) {
  const CompactedHeader& header = compacted.header;
  Segment* open = running_ && running_->open ? &*running_->open : nullptr;
  if (open == nullptr || open->begin != header.pass || open->end != header.from || header.to > running_->end) {
    return Unexpected("the compacted entry of offsets " + std::to_string(header.from.value()) + " to " + std::to_string(header.to.value()));
  }
  if (open->marks.empty() || open->bytes / Segment::kBytesPerMark != (open->bytes + bytes) / Segment::kBytesPerMark) {
    open->marks.push_back({.from = header.from, .index = index, .before_ms = open->max_timestamp_ms});
  }
  open->end = header.to;
  open->bytes += bytes;
  open->forgotten += header.forgotten;
  open->forgotten_end = std::max(open->forgotten_end, header.forgotten_end);
  open->forgotten_since_ms = std::max(open->forgotten_since_ms, header.forgotten_since_ms);
  for (const CompactedRun& run : compacted.runs) {
    open->max_timestamp_ms = std::max(open->max_timestamp_ms, run.max_timestamp_ms);
    if (run.deleted_since_ms == 0) continue;
    const int64_t since_ms = run.deleted_since_ms == kDeletedNow ? Segment::kNever : run.deleted_since_ms;
    open->oldest_tombstone_ms = open->oldest_tombstone_ms == 0 ? since_ms : std::min(open->oldest_tombstone_ms, since_ms);
  }
  return {};
}

Status CompactionState::EndSegment(LogIndex rest, std::vector<LogIndex>* spent) {
  Segment* open = running_ && running_->open ? &*running_->open : nullptr;
  // Only an empty log has an empty segment.
  if (open == nullptr || (open->from == open->end && open->end != running_->end) || rest > open->begin) {
    return Unexpected("the end of a segment");
  }
  forgotten_end_ = std::max(forgotten_end_, open->forgotten_end);
  forgotten_since_ms_ = std::max(forgotten_since_ms_, open->forgotten_since_ms);
  if (open->end == running_->end && !running_->partial) rest = running_->begin + 1;
  compacted_ = compacted_.With(std::move(*open), rest, spent);
  running_->open.reset();
  return {};
}

Status CompactionState::End(int64_t time_ms, std::vector<LogIndex>* spent) {
  if (!running_ || FirstUncompacted()) return Unexpected("the end");
  if (running_->open) FLOTILLA_RETURN_IF_ERROR(EndSegment({}, spent));
  // The end time is later than every start time given to a reader. Tombstone retention starts here, because until now another segment could
  // hold an older record of a deleted key.
  time_ms_ = std::max(time_ms, time_ms_ + 1);
  compacted_ = compacted_.Ended(time_ms_);
  running_.reset();
  return {};
}

}  // namespace flotilla::partition
