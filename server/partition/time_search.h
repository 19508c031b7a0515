// Finds the first record whose timestamp is at or after a given time. Runs on a reader thread.
#pragma once

#include <cstdint>
#include <optional>

#include "server/partition/compacted_segments.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct TimeSearch {
  int64_t timestamp_ms = 0;
  // Only the records in [from, to) count. The log may still hold trimmed records, and holds uncommitted ones.
  Offset from;
  Offset to;
  CompactedSegments compacted;
  LogIndex last;  // those records are all before this entry
};

struct OffsetAndTimestamp {
  Offset offset;
  int64_t timestamp_ms = 0;
};

// Nothing: all records are older. TRIMMED, OFFSET_OUT_OF_RANGE: the log was cut during the search. DATA_LOSS.
Result<std::optional<OffsetAndTimestamp>> SearchByTime(const TimeSearch& search, const storage::LogReader& log, GroupId group);

}  // namespace flotilla::partition
