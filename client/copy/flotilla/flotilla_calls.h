// The blocking calls that the Flotilla source and sink share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/copy/source.h"
#include "client/cpp/client.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "proto/methods.h"

namespace flotilla::copy {

// The API's limit for the items, partitions or offsets of a request, and for a page.
inline constexpr int32_t kItemsPerRequestMax = 1000;

v1::TopicRef TopicRefOf(const TopicKey& topic);
// The error of one item of a response, with its topic and partition.
Error PartitionItemError(const TopicKey& topic, int32_t partition, const v1::Error& error);
// The end of the partitions from `first` on that one request takes, up to the next skipped one.
int32_t EndOfPartitionRun(int32_t first, int32_t partition_count, const std::set<int32_t>& skipped);
Error MalformedResponseError(const std::string& method);

// Merges all pages of a list into `all`.
template <typename Request, typename Response>
Error ReadAllPages(client::Client& client, Request request, Response* all) {
  request.set_page_size(kItemsPerRequestMax);
  do {
    Response page;
    if (Error error = client.Call(request, &page); !error.ok()) return error;
    all->MergeFrom(page);
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  return {};
}

// Of a node that knows its cluster's id and feature level.
Result<v1::GetServerInfoResponse> ReadServerInfo(client::Client& client);
Result<v1::Topic> ReadTopic(client::Client& client, const std::string& name);
// For calls that take no condition on the mode. MODE_CHANGED.
Error CheckTopicIsCopy(client::Client& client, const std::string& name);
Result<std::vector<v1::Topic>> ListMatchingTopics(client::Client& client, const std::vector<std::string>& patterns);
Result<std::vector<PartitionOffsets>> ListPartitionOffsets(client::Client& client, const TopicKey& topic, int32_t partition_count,
                                                           const std::set<int32_t>& skipped = {});
// Without `topic`: of all topics.
Result<std::vector<v1::PartitionDetails>> ListPartitionDetails(client::Client& client, const std::optional<TopicKey>& topic,
                                                               v1::PartitionFilter filter = v1::PARTITION_FILTER_UNSPECIFIED);
Result<std::vector<std::string>> ListGroupsWithMembers(client::Client& client);
// For AwaitCommitMarkers. Only the transactions that the caller may describe.
Result<std::vector<int64_t>> ListCommittingTransactions(client::Client& client);

}  // namespace flotilla::copy
