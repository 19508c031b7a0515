#include "client/gateway/kafka/records/offset_lookup.h"

#include <map>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/groups/offsets_topic.h"
#include "flotilla/v1/consume.pb.h"

namespace flotilla::gateway::kafka {
namespace {

// A partition without a leader holds the call this long.
constexpr Duration kOffsetLookupTimeout = std::chrono::seconds(10);

void AddLookupItem(const OffsetLookup& lookup, v1::ListOffsetsRequest& request) {
  v1::ListOffsetsItem& item = *request.add_items();
  item.mutable_topic()->set_name(std::string(lookup.topic));
  item.set_partition(lookup.partition);
  if (lookup.timestamp >= 0) item.mutable_position()->set_timestamp_ms(lookup.timestamp);
  else item.mutable_position()->set_point(lookup.timestamp == kLatestTimestamp ? v1::START_POINT_LATEST : v1::START_POINT_EARLIEST);
}

void SetLookupResult(const v1::ListOffsetsResult& result, OffsetLookup& lookup) {
  if (lookup.partition == 0 && result.has_error() && IsEmptyOffsetsTopic(lookup.topic, client::Error::From(result.error()))) {
    lookup.offset = lookup.timestamp < 0 ? 0 : -1;
  } else if (result.has_error()) {
    lookup.error = ToKafkaError(client::Error::From(result.error()), ErrorScope::kFetch);
  } else if (lookup.timestamp < 0) {
    lookup.offset = result.offsets().offset();
    lookup.term = result.leader_epoch();
  } else if (result.has_timestamp_ms()) {
    lookup.offset = result.offsets().offset();
    lookup.record_timestamp = result.timestamp_ms();
  }
}

// One call. A denied topic fails the whole call, so each topic is then asked for separately.
Task<void> CallListOffsets(Context& context, std::vector<OffsetLookup*> lookups, bool read_committed) {
  v1::ListOffsetsRequest request;
  request.set_isolation_level(read_committed ? v1::ISOLATION_LEVEL_READ_COMMITTED : v1::ISOLATION_LEVEL_READ_UNCOMMITTED);
  std::map<std::string_view, std::vector<OffsetLookup*>> by_topic;
  for (OffsetLookup* lookup : lookups) {
    AddLookupItem(*lookup, request);
    by_topic[lookup->topic].push_back(lookup);
  }
  CallOptions options;
  options.timeout = kOffsetLookupTimeout;
  options.address = context.cluster().nodes().LeaderOf(lookups.front()->topic, lookups.front()->partition);
  v1::ListOffsetsResponse response;
  const client::Error error = co_await context.Call(request, response, options);

  if (error.code() == client::ErrorCode::kPermissionDenied && by_topic.size() > 1) {
    std::vector<Task<void>> calls;
    calls.reserve(by_topic.size());
    for (auto& topic : by_topic) calls.push_back(CallListOffsets(context, std::move(topic.second), read_committed));
    const Task<void> all = WhenAll(std::move(calls), kConcurrentCallsMax);
    co_await all;
  } else if (error.ok() && std::cmp_equal(response.results_size(), lookups.size())) {
    for (size_t i = 0; i < lookups.size(); ++i) SetLookupResult(response.results(static_cast<int>(i)), *lookups[i]);
  } else {
    const wire::ErrorCode code = error.ok() ? wire::ErrorCode::kUnknownServerError : ToKafkaError(error, ErrorScope::kFetch);
    for (OffsetLookup* lookup : lookups) lookup->error = code;
  }
}

}  // namespace

Task<void> LookUpOffsets(Context& context, std::span<OffsetLookup> lookups, bool read_committed) {
  std::vector<OffsetLookup*> pending;
  for (OffsetLookup& lookup : lookups) {
    if (!IsLegalTopicName(lookup.topic)) lookup.error = wire::ErrorCode::kUnknownTopicOrPartition;
    else if (lookup.timestamp < kEarliestTimestamp) lookup.error = wire::ErrorCode::kUnsupportedVersion;
    else pending.push_back(&lookup);
    const bool is_last = &lookup == &lookups.back();
    if (pending.empty() || (pending.size() < kCallItemsMax && !is_last)) continue;
    const Task<void> call = CallListOffsets(context, std::exchange(pending, {}), read_committed);
    co_await call;
  }
}

// A binary search over timestamps, in at most 63 rounds for all partitions together.
Task<void> LookUpMaxTimestamps(Context& context, std::span<OffsetLookup> lookups, bool read_committed) {
  std::vector<int64_t> upper_bounds(lookups.size(), INT64_MAX);
  while (true) {
    std::vector<size_t> open;
    std::vector<OffsetLookup> probes;
    for (size_t i = 0; i < lookups.size(); ++i) {
      const OffsetLookup& best = lookups[i];
      if (best.error != wire::ErrorCode::kNone || best.record_timestamp >= upper_bounds[i]) continue;
      const int64_t low = best.record_timestamp + 1;
      open.push_back(i);
      probes.push_back({.topic = best.topic, .partition = best.partition, .timestamp = low == 0 ? 0 : std::midpoint(low, upper_bounds[i])});
    }
    if (probes.empty()) co_return;
    const std::span<OffsetLookup> all(probes);
    co_await LookUpOffsets(context, all, read_committed);
    for (size_t i = 0; i < probes.size(); ++i) {
      if (probes[i].error == wire::ErrorCode::kNone && probes[i].offset < 0) upper_bounds[open[i]] = probes[i].timestamp - 1;
      else lookups[open[i]] = probes[i];
    }
  }
}

}  // namespace flotilla::gateway::kafka
