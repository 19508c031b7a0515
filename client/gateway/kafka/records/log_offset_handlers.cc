// The requests that read or move the ends of a partition's log: ListOffsets, OffsetForLeaderEpoch and DeleteRecords.
#include <algorithm>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/groups/offsets_topic.h"
#include "client/gateway/kafka/records/data_handlers.h"
#include "client/gateway/kafka/records/leader_epochs.h"
#include "client/gateway/kafka/records/offset_lookup.h"
#include "client/gateway/kafka/wire/fetch_records.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::gateway::kafka {
namespace {

// In ListOffsets, from versions 7, 8 and 9 on.
constexpr int64_t kMaxTimestamp = -3;
constexpr int64_t kEarliestLocalTimestamp = -4;
constexpr int64_t kLatestTieredTimestamp = -5;

bool IsMaxTimestamp(int64_t timestamp, int16_t version) { return timestamp == kMaxTimestamp && version >= 7; }

bool IsAboutTiers(int64_t timestamp, int16_t version) {
  return (timestamp == kEarliestLocalTimestamp && version >= 8) || (timestamp == kLatestTieredTimestamp && version >= 9);
}

// `results` have the log start offsets where `asked` is about the tiers. The arguments outlive the task.
Task<void> SetOffsetsOfTiers(Context& context, const wire::ListOffsetsRequestTopic& asked, wire::ListOffsetsResponseTopic& results) {
  std::map<int32_t, v1::PartitionDetails> details;
  v1::ListPartitionsRequest request;
  request.mutable_topic()->set_name(asked.name);
  do {
    v1::ListPartitionsResponse page;
    const client::Error error = co_await context.Call(request, page);
    for (const v1::PartitionDetails& one : page.partitions()) details[one.partition().partition()] = one;
    request.set_page_token(error.ok() ? page.next_page_token() : "");
  } while (!request.page_token().empty());
  for (size_t i = 0; i < asked.partitions.size(); ++i) {
    wire::ListOffsetsResponsePartition& result = results.partitions[i];
    if (!IsAboutTiers(asked.partitions[i].timestamp, context.version()) || result.error_code != wire::ErrorCode::kNone) continue;
    const v1::PartitionDetails& known = details[result.partition_index];
    if (!known.leader_answered()) result.error_code = wire::ErrorCode::kNotLeaderOrFollower;
    const int64_t last_uploaded = known.tier().uploaded_end_offset() > result.offset ? known.tier().uploaded_end_offset() - 1 : -1;
    const bool wants_uploaded = asked.partitions[i].timestamp == kLatestTieredTimestamp;
    result.offset = wants_uploaded ? last_uploaded : std::max(result.offset, known.tier().local_start_offset());
  }
}

// In DeleteRecords: delete up to the high watermark.
constexpr int64_t kDeleteAllRecords = -1;

// Points into the request and the response.
struct RecordDeletion {
  const std::string* topic = nullptr;
  int64_t before_offset = 0;
  wire::DeleteRecordsResponsePartition* result = nullptr;
};

// Deleting by offset would remove the only record of a key. The cached topic could be older than a change of its policy. The arguments
// outlive the task.
Task<wire::ErrorCode> CheckCleanupPolicy(Context& context, const v1::TrimPartitionRequest& trim) {
  const std::vector<v1::TopicRef> topics(1, trim.partition().topic());
  Caller gateway = Caller::Gateway(context.caller().stop);
  const client::Result<std::vector<TopicPointer>> found = co_await context.metadata().Describe(gateway, topics);
  if (IsEmptyOffsetsTopic(topics.front().name(), found.error())) co_return wire::ErrorCode::kPolicyViolation;  // it is compacted
  if (found.error().reason() == client::reasons::kTopicNotFound) co_return wire::ErrorCode::kNone;  // the trim reports it, or a denial
  if (!found.ok()) co_return ToKafkaError(found.error(), ErrorScope::kFetch);
  if (found->empty() || !HasSetting(*found->front(), "cleanup", "compact")) co_return wire::ErrorCode::kNone;
  // A missing grant or partition is reported first.
  v1::TrimPartitionRequest check = trim;
  check.set_validate_only(true);
  v1::TrimPartitionResponse response;
  const client::Error error = co_await context.Call(check, response);
  co_return error.ok() ? wire::ErrorCode::kPolicyViolation : ToKafkaError(error, ErrorScope::kFetch);
}

Task<void> DeleteRecordsBefore(Context& context, RecordDeletion deletion) {
  const std::string& topic = *deletion.topic;
  wire::DeleteRecordsResponsePartition& result = *deletion.result;
  result.error_code = wire::ErrorCode::kUnknownTopicOrPartition;
  if (!IsLegalTopicName(topic)) co_return;
  v1::TrimPartitionRequest request;
  request.mutable_partition()->mutable_topic()->set_name(topic);
  request.mutable_partition()->set_partition(result.partition_index);
  result.error_code = co_await CheckCleanupPolicy(context, request);
  if (result.error_code != wire::ErrorCode::kNone) co_return;

  OffsetLookup end{.topic = topic, .partition = result.partition_index, .offset = deletion.before_offset};
  if (end.offset == kDeleteAllRecords) {
    const std::span<OffsetLookup> lookups(&end, 1);
    co_await LookUpOffsets(context, lookups);
  } else if (end.offset < 0) {
    end.error = wire::ErrorCode::kOffsetOutOfRange;
  }
  result.error_code = end.error;
  if (end.error != wire::ErrorCode::kNone) co_return;

  request.set_before_offset(end.offset);
  v1::TrimPartitionResponse response;
  const client::Error error = co_await context.Call(request, response);
  result.error_code = ToKafkaError(error, ErrorScope::kFetch);
  if (error.ok()) result.low_watermark = response.log_start_offset();
}

}  // namespace

Task<wire::ListOffsetsResponse> HandleListOffsets(Context& context, const wire::ListOffsetsRequest& request) {
  std::vector<OffsetLookup> by_position;
  std::vector<OffsetLookup> by_max_timestamp;
  for (const wire::ListOffsetsRequestTopic& topic : request.topics) {
    for (const wire::ListOffsetsRequestPartition& partition : topic.partitions) {
      const int64_t timestamp = IsAboutTiers(partition.timestamp, context.version()) ? kEarliestTimestamp : partition.timestamp;
      (IsMaxTimestamp(partition.timestamp, context.version()) ? by_max_timestamp : by_position)
          .push_back({.topic = topic.name, .partition = partition.partition_index, .timestamp = timestamp});
    }
  }
  const bool read_committed = request.isolation_level == wire::kReadCommitted;
  co_await LookUpOffsets(context, by_position, read_committed);
  co_await LookUpMaxTimestamps(context, by_max_timestamp, read_committed);

  wire::ListOffsetsResponse response;
  auto next_by_position = by_position.begin();
  auto next_by_max_timestamp = by_max_timestamp.begin();
  for (const wire::ListOffsetsRequestTopic& topic : request.topics) {
    wire::ListOffsetsResponseTopic& results = response.topics.emplace_back();
    results.name = topic.name;
    for (const wire::ListOffsetsRequestPartition& partition : topic.partitions) {
      const OffsetLookup& lookup = IsMaxTimestamp(partition.timestamp, context.version()) ? *next_by_max_timestamp++ : *next_by_position++;
      results.partitions.push_back({.partition_index = lookup.partition,
                                    .error_code = lookup.error,
                                    .timestamp = lookup.record_timestamp,
                                    .offset = lookup.offset,
                                    .leader_epoch = partition.timestamp == kLatestTimestamp ? wire::ToLeaderEpoch(lookup.term) : -1});
    }
    const auto about_tiers = [&context](const auto& partition) { return IsAboutTiers(partition.timestamp, context.version()); };
    if (std::ranges::any_of(topic.partitions, about_tiers)) co_await SetOffsetsOfTiers(context, topic, results);
  }
  co_return std::move(response);
}

Task<wire::OffsetForLeaderEpochResponse> HandleOffsetForLeaderEpoch(Context& context, const wire::OffsetForLeaderEpochRequest& request) {
  std::vector<OffsetLookup> ends;
  std::vector<int32_t> epochs;
  for (const wire::OffsetForLeaderEpochRequestTopic& topic : request.topics) {
    for (const wire::OffsetForLeaderEpochRequestPartition& partition : topic.partitions) {
      ends.push_back({.topic = topic.topic, .partition = partition.partition});
      epochs.push_back(partition.leader_epoch);
    }
  }
  co_await LookUpOffsets(context, ends);
  const Task<void> searches =
      ForEachConcurrently(ends.size(), kConcurrentCallsMax, [&](size_t i) { return FindEndOfEpoch(context, epochs[i], ends[i]); });
  co_await searches;

  wire::OffsetForLeaderEpochResponse response;
  auto end = ends.begin();
  for (const wire::OffsetForLeaderEpochRequestTopic& topic : request.topics) {
    wire::OffsetForLeaderEpochResponseTopic& results = response.topics.emplace_back();
    results.topic = topic.topic;
    for (const wire::OffsetForLeaderEpochRequestPartition& partition : topic.partitions) {
      const bool found = end->error == wire::ErrorCode::kNone;
      results.partitions.push_back({.error_code = end->error,
                                    .partition = partition.partition,
                                    .leader_epoch = found ? partition.leader_epoch : -1,
                                    .end_offset = found ? end->offset : -1});
      ++end;
    }
  }
  co_return std::move(response);
}

Task<wire::DeleteRecordsResponse> HandleDeleteRecords(Context& context, const wire::DeleteRecordsRequest& request) {
  wire::DeleteRecordsResponse response;
  response.topics.reserve(request.topics.size());  // the deletions refer to their results
  std::vector<RecordDeletion> deletions;
  for (const wire::DeleteRecordsRequestTopic& topic : request.topics) {
    wire::DeleteRecordsResponseTopic& results = response.topics.emplace_back();
    results.name = topic.name;
    results.partitions.reserve(topic.partitions.size());
    for (const wire::DeleteRecordsRequestPartition& partition : topic.partitions) {
      wire::DeleteRecordsResponsePartition& result = results.partitions.emplace_back();
      result.partition_index = partition.partition_index;
      result.low_watermark = -1;
      deletions.push_back({.topic = &topic.name, .before_offset = partition.offset, .result = &result});
    }
  }
  const Task<void> all =
      ForEachConcurrently(deletions.size(), kConcurrentCallsMax, [&](size_t i) { return DeleteRecordsBefore(context, deletions[i]); });
  co_await all;
  co_return std::move(response);
}

}  // namespace flotilla::gateway::kafka
