#include "client/gateway/cluster/backend.h"

#include <utility>
#include <vector>

namespace flotilla::gateway {

Task<client::Error> Backend::Call(Caller& caller, const google::protobuf::Message& request, google::protobuf::Message& response,
                                  const CallOptions& options) {
  const RawRequest raw = ToRawRequest(request, response);
  const client::Result<Bytes> bytes = co_await CallRaw(caller, raw, options);
  co_return ParseResponse(bytes, response);
}

Task<client::Result<Bytes>> ClusterBackend::CallRaw(Caller& caller, const RawRequest& request, const CallOptions& options) {
  return cluster_.CallRaw(caller, request, options);
}

Task<client::Result<TopicPointer>> ClusterBackend::Describe(Caller& caller, std::string topic) {
  std::vector<v1::TopicRef> topics(1);
  topics.front().set_name(topic);
  const client::Result<std::vector<TopicPointer>> found = co_await metadata_.Describe(caller, topics);
  if (!found.ok()) co_return found.error();
  if (!found->empty()) co_return found->front();
  co_return client::Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
                          "topic \"" + topic + "\" does not exist");
}

Task<void> ClusterBackend::Read(Caller& caller, std::span<PartitionRead> reads, LongPoll poll) {
  PartitionReader reader(loop_, cluster_, metadata_, caller, {.read_committed = true});
  const Task<void> read = poll.wait == Duration::zero() ? reader.ReadAvailable(reads, poll.bytes_max) : reader.Poll(reads, poll);
  co_await read;
}

std::string ClusterBackend::LeaderOf(std::string_view topic, int32_t partition) const {
  return cluster_.nodes().LeaderOf(topic, partition);
}

}  // namespace flotilla::gateway
