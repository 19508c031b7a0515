// One topic in memory behind the record routes, with any offsets. A fetch returns whole batches, and at least one.
#pragma once

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/gateway/cluster/backend.h"
#include "client/gateway/net/wait.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/produce.pb.h"

namespace flotilla::gateway::web {

class RecordsBackend final : public Backend {
 public:
  struct Log {
    // By base offset.
    std::map<int64_t, v1::RecordSet> batches;
    int64_t start = 0;
    int64_t end = 0;
  };
  struct SeenProduce {
    std::string user;
    int items = 0;
  };

  explicit RecordsBackend(EventLoop& loop) : loop_(loop) {}

  static v1::Error ErrorOf(client::ErrorCode code, v1::ErrorReason reason, v1::Retry retry) {
    v1::Error error;
    error.set_code(static_cast<int32_t>(code));
    error.set_reason(reason);
    error.set_retry(retry);
    error.set_message("refused");
    return error;
  }

  int64_t Append(int32_t partition, const v1::RecordSet& set) {
    Log& log = LogOf(partition);
    log.batches[log.end] = set;
    return std::exchange(log.end, log.end + set.records_size());
  }
  Log& LogOf(int32_t partition) { return logs.at(static_cast<size_t>(partition)); }

  Task<client::Result<Bytes>> CallRaw(Caller& caller, const RawRequest& request, const CallOptions& /*options*/) override {
    co_await Yield(loop_);
    if (caller.stop.stop_requested()) co_return client::Error(client::ErrorCode::kCancelled, "CANCELLED", client::Retry::kNever, "");
    std::string bytes;
    for (const Bytes& piece : request.pieces) bytes += piece.view();
    if (request.method.ends_with("/Produce")) co_return Bytes(Produce(caller, bytes));
    co_return Bytes(request.method.ends_with("/Lookup") ? Lookup(bytes) : ListOffsets(bytes));
  }

  Task<client::Result<TopicPointer>> Describe(Caller& /*caller*/, std::string topic) override {
    ++describes;
    co_await Yield(loop_);
    auto metadata = std::make_shared<v1::TopicMetadata>();
    metadata->mutable_topic()->mutable_topic()->set_name(std::move(topic));
    metadata->mutable_topic()->mutable_config()->insert(config.begin(), config.end());
    for (size_t i = 0; i < logs.size(); ++i) metadata->add_partitions()->set_leader_node_id(1);
    co_return TopicPointer(metadata);
  }

  Task<void> Read(Caller& /*caller*/, std::span<PartitionRead> reads, LongPoll /*poll*/) override {
    co_await Yield(loop_);
    if (reads.front().offsets_only) co_return;
    ++fetches;
    if (before_fetch) before_fetch();
    for (PartitionRead& read : reads) Fetch(read);
  }

  std::string LeaderOf(std::string_view /*topic*/, int32_t /*partition*/) const override { return "leader"; }

  std::vector<Log> logs = std::vector<Log>(1);
  std::map<std::string, std::string> config;
  // The next calls for a partition fail with these. A default Error lets one succeed.
  std::map<int32_t, std::deque<v1::Error>> errors;
  std::function<void()> before_fetch;
  std::vector<SeenProduce> produces;
  int describes = 0;
  int fetches = 0;

 private:
  std::optional<v1::Error> NextError(int32_t partition) {
    std::deque<v1::Error>& queued = errors[partition];
    if (queued.empty()) return std::nullopt;
    const v1::Error error = queued.front();
    queued.pop_front();
    return error.code() == 0 ? std::nullopt : std::optional(error);
  }

  std::string Produce(const Caller& caller, const std::string& bytes) {
    v1::ProduceRequest request;
    CHECK(request.ParseFromString(bytes));
    produces.push_back({.user = caller.user, .items = request.items_size()});
    v1::ProduceResponse response;
    response.set_partition_count(static_cast<int32_t>(logs.size()));
    for (const v1::ProduceItem& item : request.items()) {
      v1::ProduceResult& result = *response.add_results();
      if (const auto error = NextError(item.partition())) *result.mutable_error() = *error;
      else result.add_placements()->set_base_offset(Append(item.partition(), item.batch().records()));
    }
    return response.SerializeAsString();
  }

  std::string ListOffsets(const std::string& bytes) {
    v1::ListOffsetsRequest request;
    CHECK(request.ParseFromString(bytes));
    v1::ListOffsetsResponse response;
    for (const v1::ListOffsetsItem& item : request.items()) {
      v1::PartitionOffsets& offsets = *response.add_results()->mutable_offsets();
      offsets.set_log_start_offset(LogOf(item.partition()).start);
      offsets.set_high_watermark(LogOf(item.partition()).end);
    }
    return response.SerializeAsString();
  }

  // Considers only the first record of each batch.
  std::string Lookup(const std::string& bytes) {
    v1::LookupRequest request;
    CHECK(request.ParseFromString(bytes));
    v1::LookupResponse response;
    v1::LookupResult& result = *response.add_results();
    if (const auto error = NextError(request.partition())) *result.mutable_error() = *error;
    for (const auto& [offset, set] : LogOf(request.partition()).batches) {
      if (set.records(0).key() != request.keys(0)) continue;
      *result.mutable_record()->mutable_record() = set.records(0);
      result.mutable_record()->set_partition(request.partition());
      result.mutable_record()->set_offset(offset);
    }
    return response.SerializeAsString();
  }

  void Fetch(PartitionRead& read) {
    const Log& log = LogOf(read.partition);
    read.last_stable_offset = log.end;
    client::FetchedMessage& message = read.result;
    message = {.start_offset = read.offset, .next_offset = log.end, .log_start_offset = log.start, .high_watermark = log.end};
    std::optional<v1::Error> error = NextError(read.partition);
    if (read.offset < log.start || read.offset > log.end) {
      error = ErrorOf(client::ErrorCode::kOutOfRange, v1::ERROR_REASON_OFFSET_OUT_OF_RANGE, v1::RETRY_NEVER);
    }
    if (error) {
      message.error = client::Error::From(*error);
      return;
    }
    auto batch = log.batches.upper_bound(read.offset);
    if (batch != log.batches.begin() && std::prev(batch)->first + std::prev(batch)->second.records_size() > read.offset) --batch;
    for (size_t bytes = 0; batch != log.batches.end() && bytes < read.bytes_max; ++batch) {
      const Bytes& records = message.unpacked.emplace_back(batch->second.SerializeAsString());
      message.batches.push_back({.base_offset = batch->first, .record_count = batch->second.records_size(), .records = records.view()});
      message.next_offset = batch->first + batch->second.records_size();
      bytes += records.size();
    }
  }

  EventLoop& loop_;
};

}  // namespace flotilla::gateway::web
