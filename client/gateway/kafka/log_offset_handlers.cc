// The requests that read or move the ends of a partition's log: ListOffsets, OffsetForLeaderEpoch and DeleteRecords.
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/data_handlers.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/offset_lookup.h"
#include "client/gateway/kafka/topic_creation.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::gateway::kafka {
namespace {

// In DeleteRecords: delete up to the high watermark.
constexpr int64_t kDeleteAllRecords = -1;

// Points into the request and the response.
struct RecordDeletion {
  const std::string* topic = nullptr;
  int64_t before_offset = 0;
  wire::DeleteRecordsResponsePartition* result = nullptr;
};

Task<void> DeleteRecordsBefore(Context& context, RecordDeletion deletion) {
  const std::string& topic = *deletion.topic;
  const int64_t offset = deletion.before_offset;
  wire::DeleteRecordsResponsePartition& result = *deletion.result;
  OffsetLookup end{.topic = topic, .partition = result.partition_index, .offset = offset};
  if (!IsLegalTopicName(topic)) {
    end.error = wire::ErrorCode::kUnknownTopicOrPartition;
  } else if (offset == kDeleteAllRecords) {
    const std::span<OffsetLookup> lookups(&end, 1);
    co_await LookUpOffsets(context, lookups);
  } else if (offset < 0) {
    end.error = wire::ErrorCode::kOffsetOutOfRange;
  }
  result.error_code = end.error;
  if (end.error != wire::ErrorCode::kNone) co_return;

  v1::TrimPartitionRequest request;
  request.mutable_partition()->mutable_topic()->set_name(topic);
  request.mutable_partition()->set_partition(result.partition_index);
  request.set_before_offset(end.offset);
  v1::TrimPartitionResponse response;
  const client::Error error = co_await context.Call(request, response);
  result.error_code = ToKafkaError(error, ErrorScope::kFetch);
  if (error.ok()) result.low_watermark = response.log_start_offset();
}

}  // namespace

// The leader epoch stays -1, as in fetched batches: committed records are never truncated, so clients have nothing to validate.
Task<wire::ListOffsetsResponse> HandleListOffsets(Context& context, const wire::ListOffsetsRequest& request) {
  std::vector<OffsetLookup> lookups;
  for (const wire::ListOffsetsRequestTopic& topic : request.topics) {
    for (const wire::ListOffsetsRequestPartition& partition : topic.partitions) {
      lookups.push_back({.topic = topic.name, .partition = partition.partition_index, .timestamp = partition.timestamp});
    }
  }
  const std::span<OffsetLookup> all(lookups);
  const bool read_committed = request.isolation_level == wire::kReadCommitted;
  co_await LookUpOffsets(context, all, read_committed);

  wire::ListOffsetsResponse response;
  auto lookup = lookups.begin();
  for (const wire::ListOffsetsRequestTopic& topic : request.topics) {
    wire::ListOffsetsResponseTopic& results = response.topics.emplace_back();
    results.name = topic.name;
    for (size_t i = 0; i < topic.partitions.size(); ++i, ++lookup) {
      results.partitions.push_back({.partition_index = lookup->partition,
                                    .error_code = lookup->error,
                                    .timestamp = lookup->record_timestamp,
                                    .offset = lookup->offset});
    }
  }
  co_return std::move(response);
}

// Every epoch ends at the high watermark, so a consumer's position passes the check for truncation.
Task<wire::OffsetForLeaderEpochResponse> HandleOffsetForLeaderEpoch(Context& context, const wire::OffsetForLeaderEpochRequest& request) {
  std::vector<OffsetLookup> lookups;
  for (const wire::OffsetForLeaderEpochRequestTopic& topic : request.topics) {
    for (const wire::OffsetForLeaderEpochRequestPartition& partition : topic.partitions) {
      lookups.push_back({.topic = topic.topic, .partition = partition.partition});
    }
  }
  const std::span<OffsetLookup> all(lookups);
  co_await LookUpOffsets(context, all);

  wire::OffsetForLeaderEpochResponse response;
  auto lookup = lookups.begin();
  for (const wire::OffsetForLeaderEpochRequestTopic& topic : request.topics) {
    wire::OffsetForLeaderEpochResponseTopic& results = response.topics.emplace_back();
    results.topic = topic.topic;
    for (const wire::OffsetForLeaderEpochRequestPartition& partition : topic.partitions) {
      results.partitions.push_back({.error_code = lookup->error,
                                    .partition = partition.partition,
                                    .leader_epoch = lookup->error == wire::ErrorCode::kNone ? partition.leader_epoch : -1,
                                    .end_offset = lookup->offset});
      ++lookup;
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
