// The reader thread's part of one step of compaction or indexing. It reads old records in offset order, wherever they are in the log, and
// drops those that are aborted, or whose key is known to have a newer record.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/partition/compaction/compacted_records.h"
#include "server/partition/compaction/compacted_segments.h"
#include "server/partition/compaction/offset_map.h"
#include "server/partition/transactions/transaction_index.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Where one step ends and the next one begins.
struct GatherCursor {
  Offset next;
  LogIndex position = {};                           // of the entry with that record, or of an earlier one; 0: not known
  std::shared_ptr<const CompactedBatch> open = {};  // that entry, if the step ended inside of it
};

struct GatherCall {
  // The segment that holds the records.
  struct Source {
    LogIndex begin;
    LogIndex position;  // of an entry at or before the first of them
    int64_t ended_ms = 0;
  };

  GroupId group;
  GatherCursor from;
  Offset end;     // records before this one
  LogIndex last;  // all of them are before this entry
  Offset log_start;
  size_t records_max = limits::kCompactionStepRecords;
  bool rows_void = false;
  bool locate_end = false;            // the log has a record at `end`, and the last step returns its position
  std::optional<Source> source = {};  // nullopt if the records are not compacted yet
  AbortedTransactions aborted = {};
};

// Completes a call whose `end` is not above the last stable offset. If its first record is compacted, the call ends with that segment.
void ChooseSource(const CompactedSegments& compacted, const TransactionIndex& transactions, GatherCall* call);

struct Gathered {
  struct Record {
    RecordView record;
    Origin origin;
    LogIndex index;
    Offset offset;
    int64_t deleted_since_ms = 0;
    bool replaced = false;  // by a record that does not count yet

    KeyPosition position() const { return {.index = index, .offset = offset, .deleted = record.deletes()}; }
  };
  Offset from;  // [from, to.next) was scanned
  GatherCursor to;
  std::vector<Record> records = {};                                // that may be the newest of their keys
  std::vector<std::shared_ptr<const CompactedBatch>> memory = {};  // owns their bytes
  bool trimmed = false;                                            // some scanned records are before the log start offset
  size_t scanned = 0;                                              // records
};

// While `offset_map` is incomplete, a step builds it further and gathers nothing. DATA_LOSS.
Result<Gathered> Gather(const GatherCall& call, OffsetMap& offset_map, const storage::LogReader& log);
// As Gather, but keeps records whose key has a newer one.
Result<Gathered> GatherCommitted(const GatherCall& call, const storage::LogReader& log);

}  // namespace flotilla::partition
