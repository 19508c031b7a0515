// What a reader thread does for one step of cleaning or indexing: it reads old records by offset, wherever in the log they stand, and
// leaves out those whose key is known to have a newer one.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "server/partition/kept_records.h"
#include "server/partition/key_census.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Where one step ends and the next one begins.
struct GatherCursor {
  Offset next;
  LogIndex place = {};                         // of the entry with that record; 0: not known
  std::shared_ptr<const KeptBatch> open = {};  // that entry, if the step ended inside of it
};

struct GatherCall {
  GroupId group;
  GatherCursor from;
  Offset end;     // records before this one
  LogIndex last;  // the entry where that was decided: all of them stand before it
  Offset log_start;
  size_t records_max = limits::kCleanStepRecords;
  bool rows_void = false;
  // Of the cleaning before: records before `clean_point` are among what it kept.
  Offset clean_point;
  LogIndex kept_begin = {};
  LogIndex kept_mark = {};
  int64_t kept_ended_ms = 0;
};

struct Gathered {
  struct Record {
    RecordView record;
    Origin origin;
    LogIndex index;
    Offset offset;
    int64_t deleted_since_ms = 0;
  };
  Offset from;  // [from, to.next) was looked at
  GatherCursor to;
  std::vector<Record> records = {};                           // that may be the newest of their keys
  std::vector<std::shared_ptr<const KeptBatch>> memory = {};  // what they stand in
  bool trimmed = false;                                       // some are before the log's start
  size_t looked = 0;                                          // records
};

// While `census` is not complete, a step goes on with that and gathers nothing. DATA_LOSS.
Result<Gathered> Gather(const GatherCall& call, KeyCensus& census, const storage::LogReader& log);

}  // namespace flotilla::partition
