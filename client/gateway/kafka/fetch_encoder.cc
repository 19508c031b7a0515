#include "client/gateway/kafka/fetch_encoder.h"

#include <utility>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {

Task<Result<wire::FetchedRecords>> FetchEncoder::Encode(PartitionRead& read) {
  if (bytes_since_yield_ >= kTranscodedBytesPerYield) {
    bytes_since_yield_ = 0;
    co_await Yield(loop_);
  }
  Result<wire::FetchedRecords> transcoded = Transcode(read);
  read.result.batches.clear();
  read.result.bytes = Bytes();
  if (transcoded.ok()) {
    bytes_ += transcoded->records.size();
    bytes_since_yield_ += transcoded->records.size();
  }
  co_return std::move(transcoded);
}

Result<wire::FetchedRecords> FetchEncoder::Transcode(const PartitionRead& read) const {
  if (!read.advances() || bytes_ >= options_.bytes_max) return wire::FetchedRecords{.next_offset = read.offset};
  return wire::TranscodeFetched(read.result.batches, {.fetch_offset = read.offset,
                                                      .end_offset = read.result.next_offset,
                                                      .bytes_max = options_.bytes_max - bytes_,
                                                      .at_least_one = bytes_ == 0,
                                                      .compress_lz4 = options_.compression == FetchCompression::kLz4});
}

}  // namespace flotilla::gateway::kafka
