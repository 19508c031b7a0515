// The oldest records of a partition that keeps keys, walked by offset for as long as they may go.
//
//   Result<LogFront> front = AdvanceFront(FrontOf(machine.clean().kept()), rule, log);      // on a reader
//   if (front->expired_end > log_start) ... trim ...
//
// In such a log old records stand behind new ones, so landmarks cannot be looked between. The walk reads what cleanings have kept, and
// then what came since. It stops at the first batch that stays: its cost is that of what goes.
#pragma once

#include <cstdint>
#include <optional>

#include "server/partition/compacted_records.h"
#include "server/partition/compacted_segments.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct LogFront {
  CompactedSegments compacted = {};  // with another revision the walk begins anew

  Offset next = {};            // everything before it was passed
  LogIndex position = {};      // the entry where the walk goes on
  Offset expired_end = {};     // one past the last record that was passed
  uint64_t expired_bytes = 0;  // what the passed records take in the log
  // The append time of the first batch that stays. Nothing: the walk has not met one.
  std::optional<int64_t> oldest_append_ms = {};
};

struct FrontRule {
  GroupId group;
  LogIndex last;     // entries up to this one are applied and on the disk
  Offset log_start;  // records before it are gone already
  // A batch is old when its append time is in (doubtful_until_ms, old_until_ms].
  int64_t doubtful_until_ms = kNoTimestamp;
  int64_t old_until_ms = kNoTimestamp;
  // The oldest of what cleanings kept go as long as so much of it stays. Negative: no limit.
  int64_t retention_bytes = -1;
  // Where keys are kept no longer: the bytes of newer records, which count as staying. The walk ends at the clean point then.
  std::optional<uint64_t> plain_bytes = {};
};

// Before the oldest record.
LogFront FrontOf(const CompactedSegments& compacted);
// Reads about limits::kCompactionReadBytes at most. TRIMMED: another segment has ended meanwhile. DATA_LOSS.
Result<LogFront> AdvanceFront(LogFront front, const FrontRule& rule, const storage::LogReader& log);

}  // namespace flotilla::partition
