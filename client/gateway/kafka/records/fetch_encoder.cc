#include "client/gateway/kafka/records/fetch_encoder.h"

#include <string>
#include <utility>

#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/records/transcoding.h"

namespace flotilla::gateway::kafka {

Task<Result<wire::FetchedRecords>> FetchEncoder::Encode(PartitionRead& read) {
  if (bytes_since_yield_ >= kTranscodedBytesPerYield) {
    bytes_since_yield_ = 0;
    co_await Yield(loop_);
  }
  bool may_be_aborted = false;
  if (options_.read_committed && read.advances() && read.result.batches.empty()) may_be_aborted = co_await AcceptsTransactions(read.topic);
  Result<wire::FetchedRecords> transcoded = co_await Transcode(read, may_be_aborted);
  read.result.batches.clear();
  read.result.bytes = Bytes();
  if (transcoded.ok()) {
    bytes_ += transcoded->records.size();
    bytes_since_yield_ += transcoded->records.size();
  }
  co_return std::move(transcoded);
}

// Also true if the lookup fails: a read_committed consumer has to know markers.
Task<bool> FetchEncoder::AcceptsTransactions(std::string_view topic) {
  v1::TopicRef reference;
  reference.set_name(std::string(topic));
  const Task<client::Result<TopicPointer>> lookup = metadata_.Find(std::move(reference), options_.stop);
  const client::Result<TopicPointer> found = co_await lookup;
  co_return !found.ok() || HasSetting(**found, "transactions", "true");
}

Task<Result<wire::FetchedRecords>> FetchEncoder::Transcode(const PartitionRead& read, bool may_be_aborted) {
  Result<wire::FetchedRecords> transcoded = wire::FetchedRecords{.next_offset = read.offset};
  if (!read.advances() || bytes_ >= options_.bytes_max) co_return std::move(transcoded);
  const wire::FetchOptions options{.fetch_offset = read.offset,
                                   .end_offset = read.result.next_offset,
                                   .bytes_max = options_.bytes_max - bytes_,
                                   .at_least_one = bytes_ == 0,
                                   .compress_lz4 = options_.compression == FetchCompression::kLz4,
                                   .may_be_aborted = may_be_aborted,
                                   .stored_compression_max = options_.stored_compression_max};
  const Task<void> work = RunTranscoding(workers_, wire::ExpectedKafkaBytes(read.result.batches, options),
                                         [&] { transcoded = wire::TranscodeFetched(read.result.batches, options); });
  co_await work;
  co_return std::move(transcoded);
}

}  // namespace flotilla::gateway::kafka
