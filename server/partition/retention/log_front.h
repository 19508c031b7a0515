// Scans the oldest records of a compacted partition in offset order, for as long as retention allows their deletion.
//
//   Result<LogFront> front = AdvanceFront(FrontOf(machine.compaction().compacted()), rule, log);  // on a reader
//   if (front->expired_end > log_start) ... trim ...
//
// In a compacted log old records follow new ones, so the time index cannot be refined by sampling. The scan reads the compacted records,
// then the newer ones. It stops at the first retained batch, so its cost is proportional to what expires.
#pragma once

#include <cstdint>
#include <optional>

#include "server/partition/compaction/compacted_records.h"
#include "server/partition/compaction/compacted_segments.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct LogFront {
  CompactedSegments compacted = {};  // with another revision the scan restarts

  Offset next = {};            // everything before it was passed
  LogIndex position = {};      // the entry where the scan continues
  Offset expired_end = {};     // one past the last record that was passed
  uint64_t expired_bytes = 0;  // what the passed records take in the log
  // The append time of the first retained batch, or nullopt if the scan has not reached one.
  std::optional<int64_t> oldest_append_ms = {};
};

struct FrontRule {
  GroupId group;
  LogIndex last;     // entries up to this one are applied and on the disk
  Offset log_start;  // records before it are gone already
  // A batch is old when its append time is in (doubtful_until_ms, old_until_ms].
  int64_t doubtful_until_ms = kNoTimestamp;
  int64_t old_until_ms = kNoTimestamp;
  // The oldest compacted records are deleted as long as this many bytes remain. Negative: no limit.
  int64_t retention_bytes = -1;
  // After compaction was disabled: the size of the newer records, which count as retained. The scan then ends at the compaction point.
  std::optional<uint64_t> plain_bytes = {};
};

// Returns a scan that is positioned before the oldest record.
LogFront FrontOf(const CompactedSegments& compacted);
// Reads about limits::kCompactionReadBytes at most. TRIMMED: another segment has ended meanwhile. DATA_LOSS.
Result<LogFront> AdvanceFront(LogFront front, const FrontRule& rule, const storage::LogReader& log);

}  // namespace flotilla::partition
