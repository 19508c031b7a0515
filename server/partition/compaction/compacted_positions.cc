#include "server/partition/compaction/compacted_positions.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

constexpr std::string_view kPositionRows = "p:";
constexpr size_t kWalkBytes = 128 * limits::kKiB;

std::string PositionRowName(LogIndex mark) {
  std::string name(kPositionRows);
  AppendBig64(mark.value(), &name);
  return name;
}

// The last entry that is known to begin at or before `offset`.
LogIndex NearestEntry(const storage::LogReader& log, GroupId group, LogIndex mark, Offset offset) {
  const Result<std::optional<Bytes>> row = log.GetState(group, PositionRowName(mark));
  if (!row.ok() || !row->has_value()) return mark;
  LogIndex nearest = mark;
  for (ByteReader in((*row)->view());;) {
    const Offset from{in.Little<uint64_t>()};
    const LogIndex index{in.Little<uint64_t>()};
    if (!in.ok() || from > offset) return nearest;
    nearest = index;
  }
}

bool IsAbout(const storage::Entry& entry, const Segment& segment, Offset offset) {
  if (!IsCompactedEntry(entry.header)) return false;
  const Result<CompactedHeader> header = DecodeCompactedHeader(entry.payload.view());
  return header.ok() && header->pass == segment.begin && header->to > offset;
}

Status NothingCompacted(GroupId group, Offset offset) {
  return Status(Reason::kDataLoss, "nothing in the log of group " + std::to_string(group.value()) + " covers the compacted offset " +
                                       std::to_string(offset.value()));
}

}  // namespace

void CompactedPositions::Note(const Segment& segment, LogIndex index, const CompactedBatch& compacted) {
  const Segment::Mark* mark = segment.MarkFor(compacted.header.from);
  if (mark == nullptr) return;
  if (mark->index != mark_) EndList();
  mark_ = mark->index;
  if (index != mark_ && !compacted.runs.empty()) {
    AppendLittle<uint64_t>(compacted.header.from.value(), &list_);
    AppendLittle<uint64_t>(index.value(), &list_);
  }
}

void CompactedPositions::EndList() {
  if (!list_.empty()) unwritten_.push_back({.key = PositionRowName(mark_), .value = Bytes(std::exchange(list_, {}))});
}

void CompactedPositions::Forget(const std::vector<LogIndex>& marks) {
  for (const LogIndex mark : marks) {
    unwritten_.push_back({.kind = storage::StateWrite::Kind::kDelete, .key = PositionRowName(mark), .value = {}});
  }
}

void CompactedPositions::Void() {
  list_.clear();
  unwritten_ = {{.kind = storage::StateWrite::Kind::kDeletePrefix, .key = std::string(kPositionRows), .value = {}}};
}

void CompactedPositions::WriteRows(std::vector<storage::StateWrite>* rows) {
  std::move(unwritten_.begin(), unwritten_.end(), std::back_inserter(*rows));
  unwritten_.clear();
}

Result<storage::Entry> ReadCompacted(const storage::LogReader& log, GroupId group, const CompactedSegments& compacted, Offset offset) {
  const Segment* segment = compacted.Find(offset);
  const Segment::Mark* mark = segment == nullptr ? nullptr : segment->MarkFor(offset);
  if (mark == nullptr) return NothingCompacted(group, offset);
  LogIndex next = std::max(compacted.PositionOf(offset), NearestEntry(log, group, mark->index, offset));
  // The first entry is nearly always the right one, so it is read alone.
  for (LogIndex end = next + 1; next < end;) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, log.Read(group, next, end, {.bytes = kWalkBytes}));
    for (const storage::Entry& entry : entries) {
      if (IsAbout(entry, *segment, offset)) return entry;
    }
    FLOTILLA_ASSIGN_OR_RETURN(const storage::LogBounds bounds, log.Bounds(group));
    next = entries.back().index() + 1;
    end = bounds.last_index() + 1;
  }
  return NothingCompacted(group, offset);
}

}  // namespace flotilla::partition
