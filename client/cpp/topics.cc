#include "client/cpp/topics.h"

#include "flotilla/v1/admin.pb.h"

namespace flotilla::client {

Result<bool> CreateTopic(Client& client, const TopicOptions& options) {
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(options.name);
  if (options.partitions) request.set_partition_count(*options.partitions);
  if (options.replication_factor) request.set_replication_factor(*options.replication_factor);
  if (options.compacted) (*request.mutable_config())["cleanup"] = "compact";
  for (const auto& [key, value] : options.config) (*request.mutable_config())[key] = value;
  v1::CreateTopicResponse response;
  const Error error = client.Call(request, &response);
  if (error.ok() || error.reason() == "TOPIC_EXISTS") return error.ok();
  return error;
}

}  // namespace flotilla::client
