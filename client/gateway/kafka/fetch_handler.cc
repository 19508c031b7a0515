// Fetch. A lagging consumer gets one large read from each leader. A consumer that has caught up gets a long poll.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/data_handlers.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/fetch_plan.h"
#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/topic_creation.h"
#include "client/gateway/kafka/wire/fetch_records.h"

namespace flotilla::gateway::kafka {
namespace {

// The session epochs of a request that lists all its partitions (KIP-227).
constexpr int32_t kInitialFetchEpoch = 0;
constexpr int32_t kFinalFetchEpoch = -1;

class FetchOperation {
 public:
  // The arguments outlive the operation.
  FetchOperation(Context& context, const wire::FetchRequest& request) : context_(context), request_(request) {
    response_.responses.reserve(request.topics.size());
    for (const wire::FetchRequestTopic& topic : request.topics) AddTopic(topic);
  }

  Task<wire::FetchResponse> Run() {
    const FetchConditions conditions{.partitions = reads_.size(),
                                     .lagging_partitions = context_.connection().lagging_partitions,
                                     .free_memory_bytes = context_.free_response_bytes()};
    plan_ = PlanFetch(request_, conditions);
    co_await Read();
    co_await Transcode();
    co_return std::move(response_);
  }

 private:
  void AddTopic(const wire::FetchRequestTopic& topic) {
    wire::FetchResponseTopic& results = response_.responses.emplace_back();
    results.topic = topic.topic;
    results.partitions.reserve(topic.partitions.size());
    const bool valid = IsLegalTopicName(topic.topic);
    for (const wire::FetchRequestPartition& partition : topic.partitions) {
      wire::FetchResponsePartition& result = results.partitions.emplace_back();
      result.partition_index = partition.partition;
      result.high_watermark = -1;
      if (!valid || partition.fetch_offset < 0) {
        result.error_code = valid ? wire::ErrorCode::kOffsetOutOfRange : wire::ErrorCode::kUnknownTopicOrPartition;
        has_invalid_partition_ = true;
        continue;
      }
      reads_.push_back({.topic = topic.topic,
                        .partition = partition.partition,
                        .offset = partition.fetch_offset,
                        .bytes_max = static_cast<size_t>(std::max(partition.partition_max_bytes, 1))});
      results_.push_back(&result);
    }
  }

  Task<void> Read() {
    PartitionReader reader(context_.loop(), context_.cluster(), context_.metadata(), context_.caller());
    const std::span<PartitionRead> reads(reads_);
    const MonotonicTime wait_end = context_.loop().Now() + plan_.poll.wait;
    size_t bytes_wanted = 0;
    for (PartitionRead& read : reads) {
      read.bytes_max = std::min(read.bytes_max, plan_.partition_bytes_max);
      bytes_wanted += read.bytes_max;
    }
    LongPoll poll = plan_.poll;
    if (plan_.reads_first || has_invalid_partition_) {
      const size_t bytes_max = plan_.bytes_max;
      context_.HoldResponseMemory(std::min(bytes_wanted, bytes_max));
      co_await reader.ReadAvailable(reads, bytes_max);
      poll.wait = wait_end - context_.loop().Now();
      if (poll.wait <= Duration::zero() || has_invalid_partition_ || NeedsNoWait()) co_return;
      for (PartitionRead& read : reads) read.result = {};
      context_.HoldResponseMemory(0);
    }
    co_await reader.Poll(reads, poll);
    context_.HoldResponseMemory(FetchedBytes());
  }

  bool NeedsNoWait() const {
    const auto is_urgent = [](const PartitionRead& read) {
      const client::FetchedMessage& result = read.result;
      return !result.error.ok() || result.next_offset < result.high_watermark || (read.advances() && result.batches.empty());
    };
    return FetchedBytes() >= plan_.poll.bytes_min || std::any_of(reads_.begin(), reads_.end(), is_urgent);
  }

  size_t FetchedBytes() const {
    size_t bytes = 0;
    for (const PartitionRead& read : reads_) {
      for (const client::BatchView& batch : read.result.batches) bytes += batch.records.size();
    }
    return bytes;
  }

  Task<void> Transcode() {
    EventLoop& loop = context_.loop();
    context_.connection().lagging_partitions = 0;
    size_t next_yield = kTranscodedBytesPerYield;
    for (size_t i = 0; i < reads_.size(); ++i) {
      if (response_bytes_ >= next_yield) {
        next_yield = response_bytes_ + kTranscodedBytesPerYield;
        co_await Yield(loop);
      }
      TranscodePartition(reads_[i], *results_[i]);
    }
    context_.HoldResponseMemory(response_bytes_);
  }

  // Releases the node's response.
  void TranscodePartition(PartitionRead& read, wire::FetchResponsePartition& result) {
    const client::FetchedMessage fetched = std::exchange(read.result, {});
    result.error_code = ToKafkaError(fetched.error, ErrorScope::kFetch);
    if (!fetched.error.ok()) return;
    const wire::FetchOptions options{.fetch_offset = read.offset,
                                     .end_offset = fetched.next_offset,
                                     .bytes_max = plan_.bytes_max - std::min(plan_.bytes_max, response_bytes_),
                                     .at_least_one = response_bytes_ == 0,
                                     .compress_lz4 = context_.settings().fetch_compression == FetchCompression::kLz4};
    wire::FetchedRecords transcoded{.next_offset = read.offset};
    if (fetched.next_offset > read.offset && options.bytes_max > 0) {
      Result<wire::FetchedRecords> records = wire::TranscodeFetched(fetched.batches, options);
      if (!records.ok()) {
        context_.LogWarning("cannot serve topic " + Escaped(read.topic) + " partition " + std::to_string(read.partition) + ": " +
                            std::string(records.status().message()));
        result.error_code = wire::ErrorCode::kCorruptMessage;
        return;
      }
      transcoded = *std::move(records);
    }
    result.high_watermark = fetched.high_watermark;
    result.last_stable_offset = fetched.high_watermark;
    result.log_start_offset = fetched.log_start_offset;
    result.records = std::move(transcoded.records);
    response_bytes_ += result.records.size();
    if (transcoded.next_offset < fetched.high_watermark) ++*context_.connection().lagging_partitions;
  }

  Context& context_;
  const wire::FetchRequest& request_;
  wire::FetchResponse response_;
  std::vector<PartitionRead> reads_;
  std::vector<wire::FetchResponsePartition*> results_;  // in `response_`, one per read
  bool has_invalid_partition_ = false;
  FetchPlan plan_;
  size_t response_bytes_ = 0;
};

}  // namespace

// Session id 0 in every response declines a fetch session, so clients keep sending full requests.
Task<wire::FetchResponse> HandleFetch(Context& context, const wire::FetchRequest& request) {
  if (request.session_epoch != kInitialFetchEpoch && request.session_epoch != kFinalFetchEpoch) {
    wire::FetchResponse response;
    response.error_code = wire::ErrorCode::kFetchSessionIdNotFound;
    co_return std::move(response);
  }
  FetchOperation operation(context, request);
  co_return co_await operation.Run();
}

}  // namespace flotilla::gateway::kafka
