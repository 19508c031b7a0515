// Finds the entry that holds a compacted record, by offset.
//
// A segment's marks locate the record to within a MiB (compacted_segments.h). One row per mark lists the entries after it, so that a lookup
// reads one entry. The rows only save time: if one is missing or incomplete, the log is scanned from the mark.
#pragma once

#include <string>
#include <vector>

#include "server/partition/compaction/compacted_records.h"
#include "server/partition/compaction/compacted_segments.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Builds the rows. Runs on the group's executor.
class CompactedPositions {
 public:
  // The entry at `index` is applied, and `segment` has its mark.
  void Note(const Segment& segment, LogIndex index, const CompactedBatch& compacted);
  // Finishes the row of the last mark: no more entries follow it.
  void EndList();
  // Deletes the rows of these obsolete marks.
  void Forget(const std::vector<LogIndex>& marks);
  // Invalidates the stored rows, because the log was replaced.
  void Void();
  void WriteRows(std::vector<storage::StateWrite>* rows);

 private:
  LogIndex mark_;
  std::string list_;  // the positions of the entries after `mark_`
  std::vector<storage::StateWrite> unwritten_;
};

// Returns the entry that covers `offset`, which is before the compaction point. TRIMMED: another segment has replaced it. DATA_LOSS. On a
// reader thread.
Result<storage::Entry> ReadCompacted(const storage::LogReader& log, GroupId group, const CompactedSegments& compacted, Offset offset);

}  // namespace flotilla::partition
