#include "server/partition/retention/log_front.h"

#include <algorithm>
#include <vector>

namespace flotilla::partition {
namespace {

// Small, because most scans stop at their first entry.
constexpr size_t kReadBytes = 64 * limits::kKiB;

struct MetBatch {
  Offset end;
  uint64_t bytes = 0;
  int64_t appended_ms = 0;
};

bool Expires(const MetBatch& batch, const LogFront& front, const FrontRule& rule) {
  if (batch.end <= rule.log_start) return true;
  if (batch.appended_ms > rule.doubtful_until_ms && batch.appended_ms <= rule.old_until_ms) return true;
  const uint64_t all_bytes = front.compacted.bytes() + rule.plain_bytes.value_or(0);
  return rule.retention_bytes >= 0 && front.expired_bytes + batch.bytes + static_cast<uint64_t>(rule.retention_bytes) <= all_bytes;
}

// Advances `front` past an expired batch. Returns false if the batch is retained.
bool Pass(const MetBatch& batch, const FrontRule& rule, LogFront* front) {
  if (batch.end <= front->next) return true;
  if (!Expires(batch, *front, rule)) {
    front->oldest_append_ms = batch.appended_ms;
    return false;
  }
  front->next = front->expired_end = batch.end;
  front->expired_bytes += batch.bytes;
  return true;
}

Status PassCompacted(const storage::Entry& entry, const Segment& segment, const FrontRule& rule, LogFront* front) {
  if (!IsCompactedEntry(entry.header)) return {};
  FLOTILLA_ASSIGN_OR_RETURN(const CompactedBatch compacted, DecodeCompacted(entry.payload));
  if (compacted.header.pass != segment.begin) return {};
  // Runs are compressed together: each counts with its share of the entry.
  uint64_t stored_left = entry.payload.size();
  uint64_t plain_left = 0;
  for (const CompactedRun& run : compacted.runs) plain_left += kCompactedRunBytes + run.records.size();
  for (const CompactedRun& run : compacted.runs) {
    const uint64_t plain = kCompactedRunBytes + run.records.size();
    const MetBatch batch{
        .end = run.end_offset(), .bytes = stored_left * plain / std::max(plain_left, plain), .appended_ms = run.header.append_timestamp_ms};
    stored_left -= batch.bytes;
    plain_left -= plain;
    if (!Pass(batch, rule, front)) return {};
  }
  front->next = std::max(front->next, compacted.header.to);
  return {};
}

Status PassNew(const storage::Entry& entry, const FrontRule& rule, LogFront* front) {
  if (!entry.header.has_records()) return {};
  FLOTILLA_ASSIGN_OR_RETURN(const BatchHeader header, DecodeBatchHeader(entry.payload.view()));
  FrontRule by_age = rule;
  by_age.retention_bytes = -1;
  Pass({.end = entry.header.end_offset(), .bytes = entry.payload.size(), .appended_ms = header.append_timestamp_ms}, by_age, front);
  return {};
}

}  // namespace

LogFront FrontOf(const CompactedSegments& compacted) { return {.compacted = compacted, .position = compacted.PositionOf(Offset{})}; }

Result<LogFront> AdvanceFront(LogFront front, const FrontRule& rule, const storage::LogReader& log) {
  front.oldest_append_ms.reset();
  for (size_t read_bytes = 0; front.position <= rule.last && read_bytes < limits::kCompactionReadBytes;) {
    const Result<std::vector<storage::Entry>> entries = log.Read(rule.group, front.position, rule.last + 1, {.bytes = kReadBytes});
    if (!entries.ok()) return entries.status();
    const Segment* segment = front.compacted.Find(front.next);
    for (const storage::Entry& entry : *entries) {
      read_bytes += entry.bytes();
      FLOTILLA_RETURN_IF_ERROR(segment != nullptr ? PassCompacted(entry, *segment, rule, &front) : PassNew(entry, rule, &front));
      if (front.oldest_append_ms) return front;
      front.position = entry.index() + 1;
      if (segment == nullptr || front.next < segment->end) continue;
      front.position = front.compacted.PositionOf(front.next);
      if (rule.plain_bytes && front.next == front.compacted.end()) {
        front.expired_end = front.next;
        return front;
      }
      break;
    }
  }
  return front;
}

}  // namespace flotilla::partition
