// Transcodes the partitions of one Fetch response, within the response's size limit. Event loop thread only.
#pragma once

#include <cstddef>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/settings.h"
#include "client/gateway/kafka/wire/fetch_records.h"

namespace flotilla::gateway::kafka {

class FetchEncoder {
 public:
  struct Options {
    size_t bytes_max = 0;
    // The records that the response already has.
    size_t initial_bytes = 0;
    FetchCompression compression = FetchCompression::kNone;
  };

  // `loop` outlives the encoder.
  FetchEncoder(EventLoop& loop, const Options& options) : loop_(loop), options_(options), bytes_(options.initial_bytes) {}

  // Releases the batches of `read`, and keeps the rest of its result. A read that failed has no records. `read` outlives the task.
  // CORRUPT_MESSAGE: a batch is malformed.
  Task<Result<wire::FetchedRecords>> Encode(PartitionRead& read);
  // The records of the response so far.
  size_t bytes() const { return bytes_; }

 private:
  Result<wire::FetchedRecords> Transcode(const PartitionRead& read) const;

  EventLoop& loop_;
  const Options options_;
  size_t bytes_;
  size_t bytes_since_yield_ = 0;
};

}  // namespace flotilla::gateway::kafka
