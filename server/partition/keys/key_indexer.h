// Updates the key index of a partition that has had a transaction, on every replica.
//
// The indexer reads its own partition as a read-committed consumer does: in offset order, up to the last stable offset, without aborted
// batches. So the records that wait behind an open transaction take no memory, and a replica that lags reads the compacted records instead
// of those that they replaced. If compaction has removed a tombstone that the indexer had not read, the index is rebuilt.
//
// Runs on the group's executor, and reads on a reader thread. Does nothing while the index has no cursor.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "server/partition/compaction/gather.h"
#include "server/partition/context.h"

namespace flotilla::partition {

class KeyIndexer {
 public:
  // `context` outlives this.
  explicit KeyIndexer(Context& context) : context_(context), alive_(std::make_shared<bool>(true)) {}

  // Call after entries were applied, and on each tick.
  void Advance();
  // Whether Advance has nothing to do until more entries are applied.
  bool idle() const;

 private:
  struct Job;   // on a reader
  struct Done;  // back on the executor

  // The records to read next. A leader may apply entries before they are on its own disk, so a pass that followed the last stable offset
  // might never start.
  struct Pass {
    uint64_t opening = 0;  // of the index
    LogIndex revision;     // of the compacted segments
    Offset end;            // the last stable offset at `applied`
    LogIndex applied;
  };

  void PlanPass(Offset next);
  void Step();
  void OnGathered(const Result<Gathered>& gathered);
  void Fail(const Status& why);

  Context& context_;
  std::shared_ptr<bool> alive_;
  bool reading_ = false;
  raft::Tick retry_at_ = 0;
  std::optional<Pass> pass_;
  GatherCursor at_;  // the index's cursor, with its position in the log
};

}  // namespace flotilla::partition
