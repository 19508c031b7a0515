#include "server/partition/time_search.h"

#include <algorithm>
#include <functional>
#include <string_view>
#include <vector>

#include "server/partition/compaction/compacted_records.h"
#include "server/partition/record_set.h"
#include "server/partition/record_walk.h"

namespace flotilla::partition {
namespace {

using TimeMatch = std::optional<OffsetAndTimestamp>;

TimeMatch SearchRun(const CompactedRun& run, int64_t timestamp_ms, Offset from) {
  if (run.end_offset() <= from) return std::nullopt;
  const Offset first = std::max(run.base_offset, from);
  const int64_t appended_ms = run.header.append_timestamp_ms;
  if (run.header.timestamp_type == TimestampType::kAppendTime) {
    if (appended_ms < timestamp_ms) return std::nullopt;
    return OffsetAndTimestamp{.offset = first, .timestamp_ms = appended_ms};
  }
  std::string_view set = run.records.view();
  set.remove_prefix(FindRecord(set, static_cast<uint32_t>(first - run.base_offset)));
  const std::optional<uint32_t> number = FindRecordByTime(set, timestamp_ms, appended_ms);
  if (!number) return std::nullopt;
  RecordWalk walk(set.substr(FindRecord(set, *number)));
  walk.Next();
  const int64_t own_ms = walk.record().timestamp_ms;
  return OffsetAndTimestamp{.offset = first + *number, .timestamp_ms = own_ms == kNoTimestamp ? appended_ms : own_ms};
}

Result<TimeMatch> SearchSegment(const Segment& segment, const TimeSearch& search, const storage::LogReader& log, GroupId group) {
  const Offset from = std::max(segment.from, search.from);
  LogIndex at = segment.front + 1;
  for (const Segment::Mark& mark : segment.marks) {
    if (mark.before_ms < search.timestamp_ms || mark.from <= from) at = std::max(at, mark.index);  // nothing before it can match
  }
  while (at < search.last) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, log.Read(group, at, search.last, {}));
    for (const storage::Entry& entry : entries) {
      at = entry.index() + 1;
      if (!IsCompactedEntry(entry.header)) continue;
      FLOTILLA_ASSIGN_OR_RETURN(const CompactedBatch batch, OpenEntry(entry));
      if (batch.header.pass != segment.begin) continue;
      for (const CompactedRun& run : batch.runs) {
        if (run.max_timestamp_ms < search.timestamp_ms) continue;
        if (const TimeMatch match = SearchRun(run, search.timestamp_ms, from)) return match;
      }
      if (batch.header.to == segment.end) return TimeMatch();
    }
  }
  return TimeMatch();
}

// The log's time index names the first entry that can match. That entry matches, unless its match was trimmed or compacted: then the
// entries after it are read in turn.
Result<TimeMatch> SearchUncompacted(const TimeSearch& search, const storage::LogReader& log, GroupId group) {
  const Offset from = std::max(search.from, search.compacted.end());
  if (from >= search.to) return TimeMatch();
  FLOTILLA_ASSIGN_OR_RETURN(const std::optional<storage::EntryHeader> indexed, log.FindTimestamp(group, search.timestamp_ms));
  const std::optional<storage::EntryHeader>& candidate = indexed;
  if (!candidate) return TimeMatch();
  LogIndex at = candidate->index;
  if (candidate->end_offset() <= from) {
    FLOTILLA_ASSIGN_OR_RETURN(const storage::EntryHeader first, log.FindOffset(group, from));
    at = first.index;
  }
  for (storage::ReadLimits step{.bytes = 1, .entries = 1}; at < search.last; step = {}) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, log.Read(group, at, search.last, step));
    for (const storage::Entry& entry : entries) {
      at = entry.index() + 1;
      if (entry.header.base_offset >= search.to) return TimeMatch();
      if (!entry.header.has_records() || entry.header.max_timestamp_ms < search.timestamp_ms) continue;
      FLOTILLA_ASSIGN_OR_RETURN(const CompactedBatch batch, OpenEntry(entry));
      if (const TimeMatch match = SearchRun(batch.runs.front(), search.timestamp_ms, from)) return match;
    }
  }
  return TimeMatch();
}

Result<TimeMatch> SearchObject(const TimeSearch& search, const tier::PartitionObjects& objects, const tier::Reference& object) {
  FLOTILLA_ASSIGN_OR_RETURN(const tier::Footer footer, objects.ReadFooter(object));
  for (const tier::Block& block : footer.blocks) {
    if (!MayMatch(search, block.extent)) continue;
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, objects.ReadBlocks(footer.object, {&block, 1}));
    for (const storage::Entry& entry : entries) {
      if (!entry.header.has_records() || entry.header.max_timestamp_ms < search.timestamp_ms) continue;
      const Result<CompactedBatch> batch = OpenEntry(entry);
      if (!batch.ok()) return Status(Reason::kObjectDamaged, std::string(batch.status().message()));
      if (const TimeMatch match = SearchRun(batch->runs.front(), search.timestamp_ms, search.from)) return match;
    }
  }
  return TimeMatch();
}

}  // namespace

bool MayMatch(const TimeSearch& search, const tier::Extent& extent) {
  return extent.end > search.from && extent.first < search.to && extent.max_timestamp_ms >= search.timestamp_ms;
}

Result<std::optional<OffsetAndTimestamp>> SearchStoreByTime(const TimeSearch& search, const tier::PartitionObjects& objects,
                                                            const tier::References& references) {
  TimeMatch match;
  const auto visit = [&](const tier::Reference& object) -> Result<bool> {
    FLOTILLA_ASSIGN_OR_RETURN(match, SearchObject(search, objects, object));
    return !match;
  };
  FLOTILLA_RETURN_IF_ERROR(objects.Walk(references, std::bind_front(MayMatch, std::cref(search)), visit).status());
  return match;
}

Result<std::optional<OffsetAndTimestamp>> SearchByTime(const TimeSearch& search, const storage::LogReader& log, GroupId group) {
  for (const Segment& segment : search.compacted.all()) {
    if (segment.end <= search.from || segment.max_timestamp_ms < search.timestamp_ms) continue;
    Result<TimeMatch> match = SearchSegment(segment, search, log, group);
    if (!match.ok() || match->has_value()) return match;
  }
  return SearchUncompacted(search, log, group);
}

}  // namespace flotilla::partition
