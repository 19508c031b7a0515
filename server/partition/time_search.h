// Finds the first record whose timestamp is at or after a given time. Runs on a reader thread.
#pragma once

#include <cstdint>
#include <optional>

#include "server/partition/compaction/compacted_segments.h"
#include "storage/log/log_store.h"
#include "storage/tier/partition_objects.h"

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
// The same among the objects of `references`. Blocks on the store, and returns its errors.
Result<std::optional<OffsetAndTimestamp>> SearchStoreByTime(const TimeSearch& search, const tier::PartitionObjects& objects,
                                                            const tier::References& references);
// Whether the extent may have a match.
bool MayMatch(const TimeSearch& search, const tier::Extent& extent);

}  // namespace flotilla::partition
