// In which entry a kept record stands, by its offset.
//
// A segment's marks lead to within a MiB of it (compacted_segments.h). For each mark a row lists the entries behind it, so that a lookup
// reads one entry. The rows only save time: where one is missing or short, the log is walked from the mark on.
#pragma once

#include <string>
#include <vector>

#include "server/partition/compacted_records.h"
#include "server/partition/compacted_segments.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Makes the rows. The group's executor.
class CompactedPositions {
 public:
  // The entry at `index` is applied, and `segment` has its mark.
  void Note(const Segment& segment, LogIndex index, const CompactedBatch& compacted);
  // No more entries come behind the last mark.
  void EndList();
  // Nobody reads behind these marks any more.
  void Forget(const std::vector<LogIndex>& marks);
  // The rows in the store are of a log that is no longer there.
  void Void();
  void WriteRows(std::vector<storage::StateWrite>* rows);

 private:
  LogIndex mark_;
  std::string list_;  // of the entries behind that mark
  std::vector<storage::StateWrite> unwritten_;
};

// The entry that is about `offset`, which is before the clean point. TRIMMED: another segment has replaced it since. DATA_LOSS. On a
// reader.
Result<storage::Entry> ReadCompacted(const storage::LogReader& log, GroupId group, const CompactedSegments& compacted, Offset offset);

}  // namespace flotilla::partition
