#include "client/gateway/cluster/partition_reads.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/wire_walk.h"
#include "client/gateway/cluster/limits.h"
#include "flotilla/v1/consume.pb.h"
#include "proto/methods.h"

namespace flotilla::gateway {
namespace {

// A partition without a leader holds its call this long, then fails with NO_LEADER.
constexpr Duration kFetchCallTimeout = std::chrono::seconds(10);
// How long records wait for the calls to other nodes, which may be held by a partition without a leader.
constexpr Duration kSlowNodeTimeout = std::chrono::milliseconds(500);

struct FetchCall {
  std::string address;
  std::vector<PartitionRead*> reads;
  LongPoll limits;
};

int32_t ByteLimit(size_t bytes) { return static_cast<int32_t>(std::clamp<size_t>(bytes, 1, INT32_MAX)); }

RawRequest EncodeFetchCall(const FetchCall& call, const ReadOptions& options) {
  v1::FetchRequest request;
  request.set_isolation_level(options.read_committed ? v1::ISOLATION_LEVEL_READ_COMMITTED : v1::ISOLATION_LEVEL_READ_UNCOMMITTED);
  request.set_min_bytes(ByteLimit(call.limits.bytes_min));
  request.set_max_bytes(ByteLimit(call.limits.bytes_max));
  request.set_max_wait_ms(static_cast<int32_t>(std::chrono::ceil<std::chrono::milliseconds>(call.limits.wait).count()));
  request.set_receive_bytes_max(client::ReceiveBytesMax({}));
  request.set_skip_caught_up(true);
  request.add_accepted_codecs(v1::CODEC_LZ4);
  request.add_accepted_codecs(v1::CODEC_ZSTD);
  if (options.kafka_batches) request.add_accepted_codecs(v1::CODEC_KAFKA);
  for (const PartitionRead* read : call.reads) {
    v1::FetchPartition& partition = *request.add_partitions();
    partition.mutable_topic()->set_name(std::string(read->topic));
    partition.set_partition(read->partition);
    if (read->offsets_only) partition.mutable_start()->set_point(v1::START_POINT_LATEST);
    else partition.mutable_start()->set_offset(read->offset);
    partition.set_max_bytes(ByteLimit(read->bytes_max));
  }
  return {.method = PathOf<v1::FetchRequest>(), .pieces = {Bytes(request.SerializeAsString())}, .idempotent = true};
}

// Empty if `message` has no such field.
std::string_view BytesField(std::string_view message, uint32_t field) {
  for (client::WireWalk walk(message); walk.Next();) {
    if (walk.field() == field && walk.is_bytes()) return walk.bytes();
  }
  return {};
}

std::optional<int64_t> NumberField(std::string_view message, uint32_t field) {
  for (client::WireWalk walk(message); walk.Next();) {
    if (walk.field() == field && !walk.is_bytes()) return walk.number();
  }
  return std::nullopt;
}

// Sets the results of `reads`, and appends the response's leader hints.
client::Error DecodeFetchResponse(const Bytes& response, std::span<PartitionRead* const> reads, std::vector<v1::LeaderHint>& hints) {
  size_t count = 0;
  client::WireWalk walk(response.view());
  while (walk.Next()) {
    if (!walk.is_bytes()) continue;
    const std::string_view field = walk.bytes();
    if (walk.field() == v1::FetchResponse::kLeadersFieldNumber) {
      if (!hints.emplace_back().ParseFromArray(field.data(), static_cast<int>(field.size()))) hints.pop_back();
    } else if (walk.field() == v1::FetchResponse::kPartitionsFieldNumber && count < reads.size()) {
      const Bytes slice = response.Slice(static_cast<size_t>(field.data() - response.data()), field.size());
      client::Result<client::FetchedMessage> message = client::ParseFetchedPartition(slice, /*verify_crc=*/true);
      PartitionRead& read = *reads[count++];
      read.result = message.ok() ? *std::move(message) : client::FetchedMessage{.error = message.error()};
      read.topic_id = BytesField(BytesField(field, v1::FetchedPartition::kTopicFieldNumber), v1::TopicRef::kTopicIdFieldNumber);
      read.last_stable_offset = NumberField(field, v1::FetchedPartition::kLastStableOffsetFieldNumber).value_or(read.result.high_watermark);
    }
  }
  if (walk.ok() && count == reads.size()) return {};
  return {client::ErrorCode::kInternal, client::reasons::kCorruptMessage, client::Retry::kIfIdempotent,
          "the response to Fetch does not decode"};
}

// Makes one call per group, or several if the group is too large. The calls share `limits.bytes_max` equally.
template <typename Key>
std::vector<FetchCall> CallsForGroups(const std::map<Key, FetchCall>& groups, const LongPoll& limits) {
  std::vector<FetchCall> calls;
  for (const auto& [key, group] : groups) {
    for (size_t i = 0; i < group.reads.size(); ++i) {
      if (i % kCallItemsMax == 0) calls.push_back({.address = group.address, .limits = limits});
      calls.back().reads.push_back(group.reads[i]);
    }
  }
  for (FetchCall& call : calls) call.limits.bytes_max /= calls.size();
  return calls;
}

// The calls do not wait, because one of them is about to fail.
std::vector<FetchCall> CallsPerTopic(const FetchCall& call) {
  std::map<std::string_view, FetchCall> topics;
  for (PartitionRead* read : call.reads) {
    topics[read->topic].address = call.address;
    topics[read->topic].reads.push_back(read);
  }
  return CallsForGroups(topics, {.bytes_max = call.limits.bytes_max});
}

// Calls that run concurrently. The first to end a long poll, or to return records, limits how long the others may take.
class ConcurrentFetchCalls {
 public:
  ConcurrentFetchCalls(EventLoop& loop, Cluster& cluster, Caller& caller, const ReadOptions& options)
      : loop_(loop), cluster_(cluster), options_(options), client_(caller), caller_(caller), on_stop_(caller.stop, RequestStop{&cancel_}) {
    caller_.stop = cancel_.get_token();
  }

  Task<void> Run(std::vector<FetchCall> calls) {
    std::vector<Task<void>> tasks;
    tasks.reserve(calls.size());
    for (const FetchCall& call : calls) nodes_.insert(call.address);
    for (FetchCall& call : calls) tasks.push_back(RunOne(std::move(call)));
    const Task<void> all = WhenAll(std::move(tasks), kConcurrentCallsMax);
    co_await all;
  }
  // For partitions that a node had to forward.
  const std::vector<v1::LeaderHint>& hints() const { return hints_; }

 private:
  Task<void> RunOne(FetchCall call) {
    const RawRequest request = EncodeFetchCall(call, options_);
    const CallOptions options{.timeout = kFetchCallTimeout, .wait = call.limits.wait, .address = call.address};
    Caller& caller = caller_;
    const client::Result<Bytes> response = co_await cluster_.CallRaw(caller, request, options);
    if (response.ok()) cluster_.nodes().racks().CountFetched(cluster_.nodes().view().RackOf(call.address), response->size());
    client_.Note(response.error());
    client_.throttle_time = std::max(client_.throttle_time, caller.throttle_time);
    const client::Error error = response.ok() ? DecodeFetchResponse(*response, call.reads, hints_) : response.error();

    // One denied topic fails the whole call.
    std::vector<FetchCall> per_topic;
    if (error.code() == client::ErrorCode::kPermissionDenied) per_topic = CallsPerTopic(call);
    if (per_topic.size() > 1) {
      const Task<void> again = Run(std::move(per_topic));
      co_await again;
    } else if (!error.ok()) {
      for (PartitionRead* read : call.reads) read->result = {.error = error};
    }
    LimitOtherCalls(call);
  }

  void LimitOtherCalls(const FetchCall& ended) {
    if (ended.limits.wait > Duration::zero()) {
      cancel_.request_stop();
    } else if (nodes_.size() > 1 && !timer_ && std::any_of(ended.reads.begin(), ended.reads.end(), std::mem_fn(&PartitionRead::advances))) {
      timer_.emplace(loop_, loop_.Now() + kSlowNodeTimeout, RequestStop{&cancel_});
    }
  }

  EventLoop& loop_;
  Cluster& cluster_;
  const ReadOptions options_;
  Caller& client_;
  Caller caller_;  // the client, cancelled by `cancel_`
  std::stop_source cancel_;
  const std::stop_callback<RequestStop> on_stop_;
  std::set<std::string> nodes_;  // the only node is not slower than another
  std::optional<Timer> timer_;
  std::vector<v1::LeaderHint> hints_;
};

}  // namespace

size_t ReadBytesMax(std::span<const PartitionRead> reads, size_t bytes_max) {
  size_t bytes = 0;
  for (const PartitionRead& read : reads) bytes += read.offsets_only ? 0 : read.bytes_max;
  return std::min(bytes, bytes_max);
}

Task<void> PartitionReader::ReadAvailable(std::span<PartitionRead> reads, size_t bytes_max) {
  std::map<std::string, FetchCall> leaders;
  for (PartitionRead& read : reads) {
    const std::string address = cluster_.nodes().ReplicaOf(read.topic, read.partition, caller_);
    FetchCall& group = leaders[address];
    group.address = address;
    group.reads.push_back(&read);
  }
  ConcurrentFetchCalls calls(loop_, cluster_, caller_, options_);
  const LongPoll limits{.bytes_max = bytes_max};
  const Task<void> run = calls.Run(CallsForGroups(leaders, limits));
  co_await run;
  const Task<void> learn = metadata_.LearnLeaders(calls.hints(), caller_.stop);
  co_await learn;
}

// One node waits for all partitions, and forwards each to its leader. That costs calls per partition, which kafka::LongPolls avoids.
Task<void> PartitionReader::Poll(std::span<PartitionRead> reads, LongPoll poll) {
  if (reads.empty()) co_return;
  const std::string address = cluster_.nodes().ReplicaOf(reads.front().topic, reads.front().partition, caller_);
  std::map<std::string, FetchCall> node;
  FetchCall& group = node[address];
  group.address = address;
  for (PartitionRead& read : reads) group.reads.push_back(&read);
  ConcurrentFetchCalls calls(loop_, cluster_, caller_, options_);
  const Task<void> run = calls.Run(CallsForGroups(node, poll));
  co_await run;
  const Task<void> learn = metadata_.LearnLeaders(calls.hints(), caller_.stop);
  co_await learn;
  if (reads.size() <= kCallItemsMax) co_return;
  // The first call to end has cancelled the others.
  const size_t bytes_max = poll.bytes_max;
  co_await ReadAvailable(reads, bytes_max);
}

}  // namespace flotilla::gateway
