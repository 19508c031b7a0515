// Transcodes the partitions of one Fetch response, within the response's size limit. Event loop thread only.
#pragma once

#include <cstddef>
#include <stop_token>
#include <utility>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/settings.h"
#include "client/gateway/kafka/wire/fetch_records.h"
#include "client/gateway/net/workers.h"

namespace flotilla::gateway::kafka {

class FetchEncoder {
 public:
  struct Options {
    size_t bytes_max = 0;
    // The records that the response already has.
    size_t initial_bytes = 0;
    FetchCompression compression = FetchCompression::kNone;
    kafka_batch::Compression stored_compression_max = kafka_batch::Compression::kNone;
    bool read_committed = false;
    std::stop_token stop;
  };

  // The references outlive the encoder.
  FetchEncoder(EventLoop& loop, Workers& workers, MetadataCache& metadata, Options options)
      : loop_(loop), workers_(workers), metadata_(metadata), options_(std::move(options)), bytes_(options_.initial_bytes) {}

  // Releases the batches of `read`, and keeps the rest of its result. A read that failed has no records. `read` outlives the task.
  // CORRUPT_MESSAGE: a batch is malformed.
  Task<Result<wire::FetchedRecords>> Encode(PartitionRead& read);
  // The records of the response so far.
  size_t bytes() const { return bytes_; }

 private:
  Task<bool> AcceptsTransactions(std::string_view topic);
  Task<Result<wire::FetchedRecords>> Transcode(const PartitionRead& read, bool may_be_aborted);

  EventLoop& loop_;
  Workers& workers_;
  MetadataCache& metadata_;
  const Options options_;
  size_t bytes_;
  size_t bytes_since_yield_ = 0;
};

}  // namespace flotilla::gateway::kafka
