#include "client/copy/flotilla/flotilla_calls.h"

#include <algorithm>
#include <utility>

#include "client/copy/patterns.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::copy {
namespace {

// Appends the offsets of the partitions up to `end`.
Error ListNextPartitionOffsets(client::Client& client, const TopicKey& topic, int32_t end, std::vector<PartitionOffsets>* all) {
  v1::ListOffsetsRequest request;
  const auto first = static_cast<int32_t>(all->size());
  for (int32_t partition = first; partition < end; ++partition) {
    v1::ListOffsetsItem& item = *request.add_items();
    *item.mutable_topic() = TopicRefOf(topic);
    item.set_partition(partition);
    item.mutable_position()->set_point(v1::START_POINT_LATEST);
  }
  v1::ListOffsetsResponse response;
  if (Error error = client.Call(request, &response); !error.ok()) return error;
  if (response.results_size() != request.items_size()) return MalformedResponseError(PathOf<v1::ListOffsetsRequest>());
  for (const v1::ListOffsetsResult& result : response.results()) {
    if (result.has_error()) return PartitionItemError(topic, static_cast<int32_t>(all->size()), result.error());
    const v1::PartitionOffsets& offsets = result.offsets();
    all->push_back({.log_start_offset = offsets.log_start_offset(),
                    .last_stable_offset = offsets.has_last_stable_offset() ? offsets.last_stable_offset() : offsets.high_watermark(),
                    .high_watermark = offsets.high_watermark()});
  }
  return {};
}

}  // namespace

v1::TopicRef TopicRefOf(const TopicKey& topic) {
  v1::TopicRef ref;
  ref.set_name(topic.name);
  ref.set_topic_id(topic.id);
  return ref;
}

Error PartitionItemError(const TopicKey& topic, int32_t partition, const v1::Error& error) {
  return Error::From(error).Prefixed(topic.name + "/" + std::to_string(partition));
}

int32_t EndOfPartitionRun(int32_t first, int32_t partition_count, const std::set<int32_t>& skipped) {
  const auto next_skipped = skipped.lower_bound(first);
  return std::min({partition_count, first + kItemsPerRequestMax, next_skipped == skipped.end() ? partition_count : *next_skipped});
}

Error MalformedResponseError(const std::string& method) {
  return Error(client::ErrorCode::kInternal, client::reasons::kCorruptMessage, client::Retry::kIfIdempotent,
               "the response to " + method + " is malformed");
}

Result<v1::GetServerInfoResponse> ReadServerInfo(client::Client& client) {
  v1::GetServerInfoResponse info;
  const Error failure = client.WithRetries([&]() -> Error {
    if (Error error = client.Call(v1::GetServerInfoRequest(), &info); !error.ok()) return error;
    if (info.cluster_id().empty()) {
      return Error(client::ErrorCode::kFailedPrecondition, client::reasons::kNotInitialized, client::Retry::kNever,
                   "the node is in no cluster yet; create one with: flotilla cluster init");
    }
    if (info.feature_level() > 0) return {};
    return Error(client::ErrorCode::kUnavailable, client::reasons::kNoLeader, client::Retry::kSafe,
                 "the node has not loaded its cluster's metadata yet");
  });
  if (!failure.ok()) return failure;
  return info;
}

Result<v1::Topic> ReadTopic(client::Client& client, const std::string& name) {
  v1::GetTopicRequest request;
  request.mutable_topic()->set_name(name);
  v1::GetTopicResponse response;
  if (Error error = client.Call(request, &response); !error.ok()) return error;
  return response.topic();
}

Error CheckTopicIsCopy(client::Client& client, const std::string& name) {
  const Result<v1::Topic> topic = ReadTopic(client, name);
  if (!topic.ok() || topic->mode() == v1::TOPIC_MODE_COPY) return topic.error();
  return Error(client::ErrorCode::kFailedPrecondition, "MODE_CHANGED", client::Retry::kNever, "topic " + name + " is no longer a copy");
}

Result<std::vector<v1::Topic>> ListMatchingTopics(client::Client& client, const std::vector<std::string>& patterns) {
  std::vector<v1::Topic> topics;
  v1::ListTopicsRequest request;
  request.set_page_size(100);  // a topic's CopyInfo may have 256 KiB
  do {
    v1::ListTopicsResponse response;
    if (Error error = client.Call(request, &response); !error.ok()) return error;
    for (v1::Topic& topic : *response.mutable_topics()) {
      const bool deleted = topic.state() == v1::TOPIC_STATE_DELETING || topic.state() == v1::TOPIC_STATE_DELETED;
      if (!deleted && MatchesAny(patterns, topic.topic().name())) topics.push_back(std::move(topic));
    }
    request.set_page_token(response.next_page_token());
  } while (!request.page_token().empty());
  return topics;
}

Result<std::vector<PartitionOffsets>> ListPartitionOffsets(client::Client& client, const TopicKey& topic, int32_t partition_count,
                                                           const std::set<int32_t>& skipped) {
  std::vector<PartitionOffsets> all;
  while (std::ssize(all) < partition_count) {
    const int32_t end = EndOfPartitionRun(static_cast<int32_t>(all.size()), partition_count, skipped);
    if (end == std::ssize(all)) {
      all.emplace_back();
      continue;
    }
    const Error error = client.WithRetries([&] { return ListNextPartitionOffsets(client, topic, end, &all); });
    if (!error.ok()) return error;
  }
  return all;
}

Result<std::vector<v1::PartitionDetails>> ListPartitionDetails(client::Client& client, const std::optional<TopicKey>& topic,
                                                               v1::PartitionFilter filter) {
  v1::ListPartitionsRequest request;
  request.set_filter(filter);
  if (topic) *request.mutable_topic() = TopicRefOf(*topic);
  v1::ListPartitionsResponse response;
  if (Error error = ReadAllPages(client, request, &response); !error.ok()) return error;
  return std::vector<v1::PartitionDetails>(response.partitions().begin(), response.partitions().end());
}

Result<std::vector<std::string>> ListGroupsWithMembers(client::Client& client) {
  v1::ListGroupsResponse response;
  if (Error error = ReadAllPages(client, v1::ListGroupsRequest(), &response); !error.ok()) return error;
  std::vector<std::string> names;
  for (const v1::GroupSummary& group : response.groups()) {
    if (group.members() > 0) names.push_back(group.group());
  }
  return names;
}

Result<std::vector<int64_t>> ListCommittingTransactions(client::Client& client) {
  v1::ListTransactionsRequest request;
  request.add_states(v1::TRANSACTION_STATE_PREPARE_COMMIT);
  v1::ListTransactionsResponse response;
  if (Error error = ReadAllPages(client, request, &response); !error.ok()) return error;
  std::vector<int64_t> ids;
  for (const v1::TransactionDescription& listed : response.transactions()) ids.push_back(listed.transaction_id());
  return ids;
}

}  // namespace flotilla::copy
