#include "client/gateway/http/records/produce_queue.h"

#include <algorithm>
#include <utility>

#include "client/cpp/produce_encoder.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_support.h"
#include "flotilla/v1/produce.pb.h"
#include "proto/methods.h"

namespace flotilla::gateway::web {
namespace {

// Metadata is refreshed in the background from the first age, and not used beyond the second.
constexpr Duration kMetadataRefreshAge = std::chrono::seconds(2);
constexpr Duration kMetadataAgeMax = std::chrono::seconds(5);
// Limits the refreshes that leader changes cause.
constexpr Duration kMetadataRefreshAgeMin = std::chrono::milliseconds(250);
constexpr Duration kQueueEvictionInterval = std::chrono::seconds(1);

constexpr Duration kProduceBackoffMin = std::chrono::milliseconds(20);
constexpr Duration kProduceBackoffMax = std::chrono::milliseconds(500);
// A shorter attempt would turn a definite error into an unknown outcome.
constexpr Duration kProduceAttemptMin = std::chrono::seconds(1);
// A request waits this long beyond its deadline for the call's own, more exact error.
constexpr Duration kProduceGracePeriod = std::chrono::milliseconds(200);

client::Result<int64_t> BaseOffsetOf(const v1::ProduceResult& result) {
  if (result.has_error()) return client::Error::From(result.error());
  if (result.placements_size() != 1 || !result.placements(0).has_base_offset()) return MalformedResponse("Produce");
  return result.placements(0).base_offset();
}

}  // namespace

struct ProduceQueue::Batch {
  enum class State : uint8_t { kWaiting, kInFlight, kAbandoned };
  explicit Batch(EventLoop& loop) : completed(loop) {}

  int32_t partition = 0;
  Bytes records;
  MonotonicTime deadline;
  State state = State::kWaiting;
  std::optional<client::Result<int64_t>> result;
  Condition completed;
};

ProduceQueue::ProduceQueue(const Services& services, TaskGroup& tasks, ProduceCounters& counters, Caller caller, std::string topic,
                           uint32_t first_partition)
    : services_(services),
      tasks_(tasks),
      counters_(counters),
      caller_(std::move(caller)),
      topic_(std::move(topic)),
      keyless_partition_(first_partition),
      described_(services.loop) {}

bool ProduceQueue::has_usable_metadata() const { return metadata_ != nullptr && services_.loop.Now() - described_at_ < kMetadataAgeMax; }

Task<client::Result<TopicPointer>> ProduceQueue::Metadata(std::stop_token stop, MonotonicTime deadline) {
  while (true) {
    if (!has_usable_metadata()) InvalidateMetadata();
    RefreshMetadataAfter(kMetadataRefreshAge);
    if (metadata_ == nullptr && describing_) {
      const bool in_time = co_await described_.Wait(stop, deadline);
      if (stop.stop_requested()) co_return CancelledError();
      if (!in_time) co_return RequestTimedOut(services_.settings, "the cluster did not describe the topic", client::Retry::kSafe);
    }
    if (metadata_ != nullptr) co_return metadata_;
    if (!metadata_error_.ok()) co_return metadata_error_;
    // Another request has invalidated the metadata before this one resumed.
  }
}

void ProduceQueue::RefreshMetadataAfter(Duration age) {
  if (describing_ || (metadata_ != nullptr && services_.loop.Now() - described_at_ < age)) return;
  describing_ = true;
  tasks_.Spawn(Describe(shared_from_this()));
}

Task<void> ProduceQueue::Describe([[maybe_unused]] std::shared_ptr<ProduceQueue> self) {  // NOLINT(performance-unnecessary-value-param)
  const Task<client::Result<TopicPointer>> describe = services_.backend.Describe(caller_, topic_);
  const client::Result<TopicPointer> topic = co_await describe;
  metadata_error_ = topic.ok() && (*topic)->partitions_size() == 0 ? MalformedResponse("GetMetadata") : topic.error();
  metadata_ = metadata_error_.ok() ? *topic : nullptr;
  described_at_ = services_.loop.Now();
  describing_ = false;
  described_.NotifyAll();
}

int32_t ProduceQueue::NextKeylessPartition(const v1::TopicMetadata& topic) {
  int32_t partition = 0;
  for (int tried = 0; tried < topic.partitions_size(); ++tried) {
    partition = static_cast<int32_t>(keyless_partition_++ % static_cast<uint32_t>(topic.partitions_size()));
    if (topic.partitions(partition).leader_node_id() != 0) break;
  }
  return partition;
}

Task<client::Result<int64_t>> ProduceQueue::Produce(int32_t partition, Bytes records, std::stop_token stop, MonotonicTime deadline) {
  for (Duration backoff = kProduceBackoffMin;; backoff = std::min(backoff * 2, kProduceBackoffMax)) {
    const Task<client::Result<int64_t>> attempt = Attempt(partition, records, stop, deadline);
    client::Result<int64_t> result = co_await attempt;
    const Duration pause = std::max(backoff, result.error().retry_after());
    if (result.ok() || result.error().retry() != client::Retry::kSafe || services_.loop.Now() + pause + kProduceAttemptMin >= deadline) {
      co_return std::move(result);
    }
    RefreshMetadataAfter(kMetadataRefreshAgeMin);
    const Task<bool> sleep = Sleep(services_.loop, pause, stop);
    const bool slept = co_await sleep;
    if (!slept) co_return std::move(result);
  }
}

Task<client::Result<int64_t>> ProduceQueue::Attempt(int32_t partition, Bytes records, std::stop_token stop, MonotonicTime deadline) {
  const auto batch = std::make_shared<Batch>(services_.loop);
  batch->partition = partition;
  batch->records = std::move(records);
  batch->deadline = deadline;
  if (!stop.stop_requested() && services_.loop.Now() < deadline) {
    const std::string address = services_.backend.LeaderOf(topic_, partition);
    Lane& lane = lanes_[address];
    lane.waiting.push_back(batch);
    if (lane.calls_in_flight < kProduceCallsInFlightMax) tasks_.Spawn(DrainLane(shared_from_this(), address));
    if (!batch->result) {
      const Task<bool> wait = batch->completed.Wait(stop, deadline + kProduceGracePeriod);
      co_await wait;
    }
  }
  if (batch->result) co_return *batch->result;

  const bool was_sent = std::exchange(batch->state, Batch::State::kAbandoned) == Batch::State::kInFlight;
  batch->records = Bytes();
  if (stop.stop_requested()) co_return CancelledError();
  if (was_sent) co_return RequestTimedOut(services_.settings, "the records were not acknowledged", client::Retry::kIfIdempotent);
  co_return RequestTimedOut(services_.settings, "the records could not be sent", client::Retry::kSafe);
}

Task<void> ProduceQueue::DrainLane([[maybe_unused]] std::shared_ptr<ProduceQueue> self,
                                   std::string address) {  // NOLINT(performance-unnecessary-value-param)
  Lane& lane = lanes_[address];
  ++lane.calls_in_flight;
  while (!lane.waiting.empty()) {
    const Batches batches = TakeBatches(lane);
    if (!batches.empty()) co_await Call(address, batches);
  }
  if (--lane.calls_in_flight == 0) lanes_.erase(address);
}

ProduceQueue::Batches ProduceQueue::TakeBatches(Lane& lane) {
  Batches batches;
  size_t bytes = 0;
  for (; !lane.waiting.empty() && batches.size() < kCallItemsMax; lane.waiting.pop_front()) {
    const std::shared_ptr<Batch>& batch = lane.waiting.front();
    if (batch->state == Batch::State::kAbandoned) continue;
    bytes += batch->records.size() + kProduceItemOverheadBytes;
    if (!batches.empty() && bytes > kProduceCallBytesMax) break;
    batch->state = Batch::State::kInFlight;
    batches.push_back(batch);
  }
  return batches;
}

Task<void> ProduceQueue::Call(const std::string& address, const Batches& batches) {
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(topic_);
  client::ProduceEncoder encoder;
  v1::ProduceItem item;
  MonotonicTime deadline = services_.loop.Now() + kProduceGracePeriod;
  for (const std::shared_ptr<Batch>& batch : batches) {
    item.set_partition(batch->partition);
    encoder.Add(item, v1::RecordBatch::default_instance(), batch->records);
    deadline = std::max(deadline, batch->deadline);
  }
  CallOptions options;
  options.timeout = std::min(kProduceCallTimeout, deadline - services_.loop.Now());
  options.address = address;
  ++counters_.calls;
  counters_.batches += batches.size();
  v1::ProduceResponse response;
  RawRequest raw;
  raw.method = PathOf<v1::ProduceRequest>();
  raw.pieces = encoder.FinishUnary(request);
  const Task<client::Result<Bytes>> call = services_.backend.CallRaw(caller_, raw, options);
  const client::Result<Bytes> bytes = co_await call;
  client::Error error = ParseResponse(bytes, response);
  if (error.ok() && response.results_size() != std::ssize(batches)) error = MalformedResponse("Produce");

  if (error.code() == client::ErrorCode::kNotFound ||
      (error.ok() && metadata_ != nullptr && response.partition_count() != metadata_->partitions_size())) {
    InvalidateMetadata();
  } else if (response.leaders_size() > 0) {
    RefreshMetadataAfter(kMetadataRefreshAgeMin);
  }
  for (size_t i = 0; i < batches.size(); ++i) {
    batches[i]->result = error.ok() ? BaseOffsetOf(response.results(static_cast<int>(i))) : error;
    batches[i]->completed.NotifyAll();
  }
}

std::shared_ptr<ProduceQueue> ProduceQueues::For(const Caller& caller, const std::string& topic) {
  if (services_.loop.Now() >= next_eviction_) {
    std::erase_if(queues_, [](const auto& entry) { return entry.second.use_count() == 1 && !entry.second->has_usable_metadata(); });
    next_eviction_ = services_.loop.Now() + kQueueEvictionInterval;
  }
  std::shared_ptr<ProduceQueue>& queue =
      queues_[{caller.user, caller.credential_id, caller.address.substr(0, caller.address.rfind(':')), topic}];
  if (queue == nullptr) {
    Caller shared{.user = caller.user, .credential_id = caller.credential_id, .address = caller.address, .stop = stop_.get_token()};
    queue = std::make_shared<ProduceQueue>(services_, tasks_, counters_, std::move(shared), topic, queues_created_++);
  }
  return queue;
}

Task<void> ProduceQueues::Drain() {
  stop_.request_stop();
  const Task<void> join = tasks_.Join();
  co_await join;
}

}  // namespace flotilla::gateway::web
