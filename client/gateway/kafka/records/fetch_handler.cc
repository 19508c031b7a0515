// Fetch: plan, read, encode. A lagging consumer gets one large read from each leader, and a read-ahead. A consumer that has caught up
// gets a long poll at each leader. A consumer with client.rack is redirected to a gateway there, which reads from followers too (KIP-392).
#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/groups/offsets_topic.h"
#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/records/data_handlers.h"
#include "client/gateway/kafka/records/fetch_encoder.h"
#include "client/gateway/kafka/records/fetch_plan.h"
#include "client/gateway/kafka/records/fetch_read_ahead.h"
#include "client/gateway/kafka/records/leader_epochs.h"
#include "client/gateway/kafka/wire/fetch_records.h"

namespace flotilla::gateway::kafka {
namespace {

// The session epochs of a request that lists all its partitions (KIP-227).
constexpr int32_t kInitialFetchEpoch = 0;
constexpr int32_t kFinalFetchEpoch = -1;

// The last of Kafka's codecs that the client gets. KafkaJS has only gzip built in.
kafka_batch::Compression StoredCompressionMax(Context& context) {
  constexpr int16_t kFirstZstdFetchVersion = 10;
  if (context.settings().fetch_compression != FetchCompression::kProducer) return kafka_batch::Compression::kNone;
  if (context.connection().is_kafkajs()) return kafka_batch::Compression::kGzip;
  return context.version() < kFirstZstdFetchVersion ? kafka_batch::Compression::kLz4 : kafka_batch::Compression::kZstd;
}

// The Java client, librdkafka, franz-go and Sarama have it built in. Others, such as kafka-python, need an optional package.
bool HasLz4(const ConnectionState& connection) {
  constexpr std::string_view kNames[] = {"apache-kafka-java", "rdkafka", "confluent-kafka", "kgo", "sarama"};
  return std::ranges::any_of(kNames, [&](std::string_view name) { return connection.client_software.contains(name); });
}

class FetchOperation {
 public:
  // The arguments outlive the operation.
  FetchOperation(Context& context, const wire::FetchRequest& request, bool offsets_topic_is_empty)
      : context_(context), request_(request), offsets_topic_is_empty_(offsets_topic_is_empty) {
    response_.responses.reserve(request.topics.size());
    for (const wire::FetchRequestTopic& topic : request.topics) AddTopic(topic);
  }

  Task<wire::FetchResponse> Run() {
    if (!request_.rack_id.empty()) co_await FindPreferredReadReplicas();
    co_await TakeReadAhead();
    const FetchConditions conditions{.partitions = reads_.size(),
                                     .lagging_partitions = context_.connection().lagging_partitions,
                                     .free_memory_bytes = context_.free_response_bytes()};
    plan_ = PlanFetch(request_, conditions);
    if (reads_.empty() && offsets_topic_is_empty_ && !has_invalid_partition_) {
      co_await Sleep(context_.loop(), plan_.poll.wait, context_.caller().stop);
      co_return std::move(response_);
    }
    if (PrefetchedBytes() < plan_.poll.bytes_min) prefetched_.clear();
    co_await Read();
    if (CancelOutOfRangeRedirects() || HasStalePrefetchedRecords()) {
      prefetched_.clear();
      co_await Read();
    }
    co_await Encode();
    co_await FenceOutOfRangeOffsets();
    StartReadAhead();
    ReportThrottling();
    co_return std::move(response_);
  }

 private:
  struct Partition {
    const wire::FetchRequestPartition* request = nullptr;
    wire::FetchResponsePartition* response = nullptr;
    // Set if the partition has more records than the response holds.
    std::optional<int64_t> next_offset;
    // The broker id to which the consumer is redirected.
    std::optional<int32_t> preferred_read_replica;
  };

  bool read_committed() const { return request_.isolation_level == wire::kReadCommitted; }

  void AddTopic(const wire::FetchRequestTopic& topic) {
    wire::FetchResponseTopic& results = response_.responses.emplace_back();
    results.topic = topic.topic;
    results.partitions.reserve(topic.partitions.size());
    const bool valid = IsLegalTopicName(topic.topic);
    for (const wire::FetchRequestPartition& partition : topic.partitions) {
      wire::FetchResponsePartition& result = results.partitions.emplace_back();
      result.partition_index = partition.partition;
      result.high_watermark = -1;
      const bool is_empty = offsets_topic_is_empty_ && topic.topic == kOffsetsTopic && partition.partition == 0;
      if (is_empty && partition.fetch_offset == 0) {
        result.high_watermark = result.last_stable_offset = result.log_start_offset = 0;
        continue;
      }
      if (!valid || is_empty || partition.fetch_offset < 0) {
        result.error_code = valid ? wire::ErrorCode::kOffsetOutOfRange : wire::ErrorCode::kUnknownTopicOrPartition;
        has_invalid_partition_ = true;
        continue;
      }
      reads_.push_back({.topic = topic.topic, .partition = partition.partition, .offset = partition.fetch_offset});
      partitions_.push_back({.request = &partition, .response = &result});
    }
  }

  // ---- Reading

  // Java ignores a broker that is not among the partition's replicas. Whether that replica is in sync is the other gateway's concern.
  Task<void> FindPreferredReadReplicas() {
    Caller& caller = context_.caller();
    if (context_.gateways().self().rack.empty()) co_return;
    caller.rack = request_.rack_id;
    caller.crosses_racks = caller.rack != context_.gateways().self().rack;
    if (!caller.crosses_racks) co_return;
    if (std::ranges::count(context_.gateways().shown(), caller.rack, &GatewayInfo::rack) == 0) co_return;
    std::map<std::string_view, TopicPointer> topics;
    for (size_t i = 0; i < reads_.size(); ++i) {
      if (!topics.contains(reads_[i].topic)) {
        v1::TopicRef reference;
        reference.set_name(std::string(reads_[i].topic));
        const client::Result<TopicPointer> found = co_await context_.metadata().FindSettings(caller, reference);
        topics[reads_[i].topic] = found.ok() ? *found : nullptr;  // the read reports the error
      }
      const TopicPointer& topic = topics.at(reads_[i].topic);
      if (topic == nullptr || reads_[i].partition < 0 || reads_[i].partition >= topic->partitions_size()) continue;
      const std::vector<const GatewayInfo*> replicas = context_.ReplicasOf(topic->topic(), topic->partitions(reads_[i].partition));
      const auto near = std::ranges::find(replicas, caller.rack, &GatewayInfo::rack);
      if (near != replicas.end()) partitions_[i].preferred_read_replica = (*near)->broker_id;
      redirects_ |= near != replicas.end();
    }
  }

  // A consumer takes OFFSET_OUT_OF_RANGE only from the leader. From the preferred read replica it would come back here for ever.
  bool CancelOutOfRangeRedirects() {
    bool cancelled = false;
    for (size_t i = 0; i < reads_.size(); ++i) {
      const client::FetchedMessage& ends = reads_[i].result;
      if (!partitions_[i].preferred_read_replica || !ends.error.ok()) continue;
      if (ends.log_start_offset <= reads_[i].offset && reads_[i].offset <= ends.high_watermark) continue;
      partitions_[i].preferred_read_replica.reset();
      cancelled = true;
    }
    return cancelled;
  }

  // A partition that is redirected or has prefetched records is read too, without records. That checks the user's grants, and finds the
  // partition's ends.
  Task<void> Read() {
    const bool kafka_batches = plan_.whole_batches && StoredCompressionMax(context_) != kafka_batch::Compression::kNone;
    const ReadOptions options{.read_committed = read_committed(), .kafka_batches = kafka_batches};
    Caller& caller = context_.caller();
    PartitionReader reader(context_.loop(), context_.cluster(), context_.metadata(), caller, options);
    LongPolls& polls = context_.connection().long_polls;
    const std::span<PartitionRead> reads(reads_);
    const MonotonicTime wait_end = context_.loop().Now() + plan_.poll.wait;
    for (size_t i = 0; i < reads_.size(); ++i) {
      reads_[i].bytes_max = plan_.PartitionBytesMax(partitions_[i].request->partition_max_bytes);
      reads_[i].offsets_only = prefetched_.contains(i) || partitions_[i].preferred_read_replica.has_value();
    }
    LongPoll poll = plan_.poll;
    const bool must_not_wait = has_invalid_partition_ || redirects_ || !prefetched_.empty();
    if (plan_.reads_first || must_not_wait) {
      polls.Cancel();
      const size_t prefetched_bytes = PrefetchedBytes();
      const size_t bytes_max = plan_.bytes_max - std::min(plan_.bytes_max, prefetched_bytes);
      context_.HoldResponseMemory(prefetched_bytes + ReadBytesMax(reads, bytes_max));
      co_await reader.ReadAvailable(reads, bytes_max);
      polls.Remember(reads);
      poll.wait = wait_end - context_.loop().Now();
      if (poll.wait <= Duration::zero() || must_not_wait || NeedsNoWait()) co_return;
      for (PartitionRead& read : reads) read.result = {};
      context_.HoldResponseMemory(0);
    }
    // A larger minimum is for the sum of all leaders, which only one node can see.
    const bool is_caught_up = poll.bytes_min == 1 && polls.IsCaughtUp(reads, read_committed());
    if (!is_caught_up) polls.Cancel();
    const Task<void> wait = is_caught_up ? polls.Poll(reads, poll, options, caller) : reader.Poll(reads, poll);
    co_await wait;
    polls.Remember(reads);
    context_.HoldResponseMemory(FetchedBytes());
  }

  // A partition that lags and has returned nothing is being downloaded from the object store. A response without records waits for it.
  bool NeedsNoWait() const {
    const size_t bytes = FetchedBytes();
    const auto is_urgent = [this, bytes](const PartitionRead& read) {
      const client::FetchedMessage& result = read.result;
      const bool lags = result.next_offset < read.end_offset(read_committed());
      return !result.error.ok() || (lags && bytes != 0) || (read.advances() && result.batches.empty());
    };
    return bytes >= plan_.poll.bytes_min || std::any_of(reads_.begin(), reads_.end(), is_urgent);
  }

  size_t FetchedBytes() const {
    size_t bytes = 0;
    for (const PartitionRead& read : reads_) {
      for (const client::BatchView& batch : read.result.batches) bytes += batch.records.size();
    }
    return bytes;
  }

  // ---- Encoding

  Task<void> Encode() {
    FetchEncoder encoder(context_.loop(), context_.workers(), context_.metadata(), context_.caller(),
                         {.bytes_max = plan_.bytes_max,
                          .initial_bytes = PrefetchedBytes(),
                          .compression = context_.settings().fetch_compression,
                          .stored_compression_max = StoredCompressionMax(context_),
                          .has_lz4 = HasLz4(context_.connection()),
                          .read_committed = read_committed()});
    for (size_t i = 0; i < reads_.size(); ++i) {
      PartitionRead& read = reads_[i];
      if (!read.result.error.ok()) {
        partitions_[i].response->error_code = ToKafkaError(read.result.error, ErrorScope::kFetch);
        LogStoreFailure(read);
      } else if (const std::optional<int32_t> broker_id = partitions_[i].preferred_read_replica) {
        partitions_[i].response->preferred_read_replica = *broker_id;
        FillOffsets(read, *partitions_[i].response);
      } else if (read.offsets_only) {
        const wire::FetchedRecords& transcoded = prefetched_.at(i).transcoded;
        context_.connection().read_ahead.CountUsed(transcoded.records.size());
        FillResponse(read, transcoded, partitions_[i]);
      } else {
        const Result<wire::FetchedRecords> transcoded = co_await encoder.Encode(read);
        if (transcoded.ok()) FillResponse(read, *transcoded, partitions_[i]);
        else ReportCorruption(read, transcoded.status(), partitions_[i]);
      }
    }
    context_.HoldResponseMemory(response_bytes_);
    context_.connection().lagging_partitions = lagging_partitions_;
  }

  static void FillOffsets(const PartitionRead& read, wire::FetchResponsePartition& response) {
    response.high_watermark = read.result.high_watermark;
    response.last_stable_offset = read.last_stable_offset;
    response.log_start_offset = read.result.log_start_offset;
  }

  void FillResponse(const PartitionRead& read, const wire::FetchedRecords& transcoded, Partition& partition) {
    if (WasRecoveredSince(partition.request->current_leader_epoch, transcoded.term)) {
      partition.response->error_code = wire::ErrorCode::kFencedLeaderEpoch;
      return;
    }
    FillOffsets(read, *partition.response);
    partition.response->records = transcoded.records;
    response_bytes_ += transcoded.records.size();
    if (transcoded.next_offset >= read.end_offset(read_committed())) return;
    partition.next_offset = transcoded.next_offset;
    ++lagging_partitions_;
  }

  // A Fetch response has no error message.
  void LogStoreFailure(const PartitionRead& read) {
    const client::Error& error = read.result.error;
    if (error.reason() != "STORE_UNAVAILABLE" && error.reason() != "OBJECT_DAMAGED") return;
    context_.LogWarning("cannot fetch from the object store: topic=" + Escaped(read.topic), error.message());
  }

  void ReportCorruption(const PartitionRead& read, const Status& status, Partition& partition) {
    context_.LogWarning("cannot serve topic " + Escaped(read.topic) + " partition " + std::to_string(read.partition) + ": " +
                        std::string(status.message()));
    partition.response->error_code = wire::ErrorCode::kCorruptMessage;
  }

  // A fenced consumer validates its offset, and continues where the log was truncated. OFFSET_OUT_OF_RANGE would reset it to either end.
  Task<void> FenceOutOfRangeOffsets() {
    std::vector<Partition*> out_of_range;
    std::vector<OffsetLookup> ends;
    for (size_t i = 0; i < reads_.size(); ++i) {
      Partition& partition = partitions_[i];
      if (partition.response->error_code != wire::ErrorCode::kOffsetOutOfRange || partition.request->current_leader_epoch < 0) continue;
      out_of_range.push_back(&partition);
      ends.push_back({.topic = reads_[i].topic, .partition = reads_[i].partition});
    }
    const std::span<OffsetLookup> lookups(ends);
    co_await LookUpOffsets(context_, lookups);
    for (size_t i = 0; i < ends.size(); ++i) {
      wire::ErrorCode& code = out_of_range[i]->response->error_code;
      if (ends[i].error != wire::ErrorCode::kNone) code = ends[i].error;
      else if (WasRecoveredSince(out_of_range[i]->request->current_leader_epoch, ends[i].term)) code = wire::ErrorCode::kFencedLeaderEpoch;
    }
  }

  // Kafka responds to a consumer that is over its quota with a throttle time and no partition.
  void ReportThrottling() {
    response_.throttle_time_ms = ToThrottleTimeMs(context_.caller());
    const auto is_refused = [](const PartitionRead& read) { return read.result.error.reason() == "QUOTA_EXCEEDED"; };
    if (response_bytes_ == 0 && std::any_of(reads_.begin(), reads_.end(), is_refused)) response_.responses.clear();
  }

  // ---- Read-ahead

  FetchKey KeyAt(size_t index, int64_t offset) const {
    return {.topic = std::string(reads_[index].topic),
            .partition = reads_[index].partition,
            .offset = offset,
            .partition_max_bytes = partitions_[index].request->partition_max_bytes,
            .max_bytes = request_.max_bytes,
            .isolation_level = request_.isolation_level,
            .stored_compression_max = StoredCompressionMax(context_),
            .has_lz4 = HasLz4(context_.connection())};
  }

  Task<void> TakeReadAhead() {
    std::vector<FetchKey> keys;
    if (reads_.size() <= kReadAheadPartitionsMax) {
      keys.reserve(reads_.size());
      for (size_t i = 0; i < reads_.size(); ++i) keys.push_back(KeyAt(i, reads_[i].offset));
    }
    ReadAhead& read_ahead = context_.connection().read_ahead;
    ReadAhead::Taken taken = co_await read_ahead.Take(keys);
    sequential_ = taken.sequential;
    prefetched_ = std::move(taken.records);
  }

  size_t PrefetchedBytes() const {
    size_t bytes = 0;
    for (const auto& [index, prefetched] : prefetched_) bytes += prefetched.transcoded.records.size();
    return bytes;
  }

  // A partition whose check failed is not stale: it gets the error.
  bool HasStalePrefetchedRecords() const {
    for (const auto& [index, prefetched] : prefetched_) {
      if (reads_[index].result.error.ok() && !prefetched.IsCurrent(reads_[index])) return true;
    }
    return false;
  }

  void StartReadAhead() {
    if (reads_.size() > kReadAheadPartitionsMax) return;
    std::vector<FetchKey> keys;
    for (size_t i = 0; i < partitions_.size(); ++i) {
      if (partitions_[i].next_offset.has_value()) keys.push_back(KeyAt(i, *partitions_[i].next_offset));
    }
    ReadAhead& read_ahead = context_.connection().read_ahead;
    const ReadAheadConditions conditions{.sequential = sequential_,
                                         .lagging_partitions = lagging_partitions_,
                                         .response_bytes = response_bytes_,
                                         .free_memory_bytes = context_.free_response_bytes(),
                                         .used_memory_bytes = context_.used_response_bytes()};
    if (!ShouldReadAhead(conditions)) return read_ahead.Expect(keys);
    const FetchPlan plan = PlanFetch(request_, {.partitions = keys.size(), .free_memory_bytes = conditions.free_memory_bytes});
    read_ahead.Start(std::move(keys), plan, context_.caller());
  }

  Context& context_;
  const wire::FetchRequest& request_;
  const bool offsets_topic_is_empty_;
  wire::FetchResponse response_;
  std::vector<PartitionRead> reads_;
  std::vector<Partition> partitions_;               // one per read
  std::map<size_t, PrefetchedRecords> prefetched_;  // by index in `reads_`
  bool sequential_ = false;
  bool has_invalid_partition_ = false;
  bool redirects_ = false;
  FetchPlan plan_;
  size_t response_bytes_ = 0;
  size_t lagging_partitions_ = 0;
};

}  // namespace

// Session id 0 in every response declines a fetch session, so clients keep sending full requests.
Task<wire::FetchResponse> HandleFetch(Context& context, const wire::FetchRequest& request) {
  if (request.session_epoch != kInitialFetchEpoch && request.session_epoch != kFinalFetchEpoch) {
    wire::FetchResponse response;
    response.error_code = wire::ErrorCode::kFetchSessionIdNotFound;
    co_return std::move(response);
  }
  client::Error offsets_topic;
  if (std::ranges::count(request.topics, kOffsetsTopic, &wire::FetchRequestTopic::topic) != 0) {
    std::vector<v1::TopicRef> topics(1);
    topics.front().set_name(std::string(kOffsetsTopic));
    const client::Result<std::vector<TopicPointer>> found = co_await context.metadata().Describe(context.caller(), topics);
    offsets_topic = found.error();
  }
  FetchOperation operation(context, request, IsEmptyOffsetsTopic(kOffsetsTopic, offsets_topic));
  co_return co_await operation.Run();
}

}  // namespace flotilla::gateway::kafka
