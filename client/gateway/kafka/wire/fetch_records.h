// Transcodes fetched Flotilla batches to the `records` field of a Fetch response. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "client/cpp/record_cursor.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway::wire {

struct FetchOptions {
  // The range of offsets that the node read: from the client's fetch offset to the node's next_offset, exclusive.
  int64_t fetch_offset = 0;
  int64_t end_offset = 0;
  // Limits the result before compression.
  size_t bytes_max = SIZE_MAX;
  // The first record may exceed bytes_max. Set until a partition of the response has records, so that the consumer makes progress.
  bool at_least_one = true;
  bool compress_lz4 = false;
};

struct FetchedRecords {
  Bytes records;            // whole Kafka batches, or empty
  int64_t next_offset = 0;  // where the consumer continues
};

// Small batches, and runs that compaction left between gaps, are joined into one Kafka batch. If no record has the last offset of the
// range, a control batch at that offset moves the consumer to the end. Batches have no producer id and no leader epoch.
//
// `batches` are in offset order and may have any codec; a batch is decompressed only when it is reached. Their CRCs are verified by
// client::ParseFetchedPartition, not here. CORRUPT_MESSAGE: a batch is malformed. INVALID_ARGUMENT: fetch_offset is negative.
Result<FetchedRecords> TranscodeFetched(std::span<const client::BatchView> batches, const FetchOptions& options);

}  // namespace flotilla::gateway::wire
