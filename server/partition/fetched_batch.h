// A batch as a fetch returns it, and which batches of some log entries a fetch returns. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "server/partition/batch.h"
#include "server/partition/transactions/transaction_index.h"
#include "storage/log/entry.h"

namespace flotilla::partition {

struct FetchedBatch {
  Offset base_offset;
  uint32_t record_count = 0;
  Term leader_epoch;
  int64_t min_timestamp_ms = kNoTimestamp;
  int64_t max_timestamp_ms = kNoTimestamp;
  BatchHeader header;  // without its transaction
  Bytes records;       // as stored; shares the log's memory
};

// For a reader that does not accept the batch's codec: replaces the records by what they decompress to. Any
// thread. DATA_LOSS if they do not, which was checked when they were appended.
Status DecompressBatch(FetchedBatch* batch);
// `batch` has no codec, and stays so unless it becomes smaller. Any thread.
void CompressFetchedBatch(Codec codec, FetchedBatch* batch);

struct SelectionRule {
  // Batches with a record in [from, end). `end` is a batch boundary.
  Offset from;
  Offset end;
  size_t bytes_max = 0;                            // the first batch may exceed it
  const TransactionIndex* transactions = nullptr;  // its aborted batches are skipped; null: none is
};

struct BatchSelection {
  std::vector<FetchedBatch> batches = {};
  size_t bytes = 0;
  size_t skipped_bytes = 0;  // of the entries of aborted batches and gaps
  // Where the next read starts.
  Offset next_offset;
  LogIndex next_index;
};

// `entries` are consecutive, and there is at least one. DATA_LOSS: a batch header cannot be decoded.
Result<BatchSelection> SelectBatches(std::span<const storage::Entry> entries, const SelectionRule& rule);

}  // namespace flotilla::partition
