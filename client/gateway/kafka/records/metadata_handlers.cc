// Metadata, DescribeTopicPartitions, DescribeCluster and FindCoordinator. Clients see the live gateways as the cluster's brokers.
#include <algorithm>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/groups/offsets_topic.h"
#include "client/gateway/kafka/ids.h"
#include "client/gateway/kafka/records/data_handlers.h"
#include "client/gateway/kafka/security/acl_mapping.h"
#include "client/gateway/kafka/security/authorized_operations.h"
#include "client/gateway/kafka/wire/fetch_records.h"

namespace flotilla::gateway::kafka {
namespace {

// FindCoordinator's key types.
constexpr int8_t kGroupKeyType = 0;
constexpr int8_t kTransactionKeyType = 1;
// DescribeCluster's endpoint types.
constexpr int8_t kBrokerEndpointType = 1;
constexpr int8_t kControllerEndpointType = 2;

std::optional<std::string> RackOf(const GatewayInfo& gateway) {
  return gateway.rack.empty() ? std::nullopt : std::optional<std::string>(gateway.rack);
}

// A scan for replicas that lag may be a few seconds old, and misses a partition whose leader does not respond.
int32_t CountInSyncReplicas(Context& context, const v1::Topic& topic, const v1::Partition& partition) {
  const auto is_live_voter = [](const v1::Replica& replica) {
    return replica.role() == v1::REPLICA_ROLE_VOTER && replica.state() != v1::REPLICA_STATE_UNREACHABLE;
  };
  const auto live = static_cast<int32_t>(std::ranges::count_if(partition.replicas(), is_live_voter));
  return std::min(live, context.metadata().lagging_replicas().InSyncCount(topic.topic().topic_id(), partition.partition()).value_or(live));
}

// Each replica is shown as a gateway, also if ids must repeat: tools compare the lengths of the lists with the replication factor and with
// min.insync.replicas, and every id must be a listed broker.
//
// During an election the gateway stays the leader: the nodes hold a request until the election ends, whereas LEADER_NOT_AVAILABLE uses up
// a client's retries. An offline partition does get that error, so that clients avoid it and it delays no other partition.
wire::MetadataResponsePartition DescribeKafkaPartition(Context& context, const v1::Topic& topic, const v1::Partition& partition) {
  const std::string& name = topic.topic().name();
  const std::vector<const GatewayInfo*> replicas = context.ReplicasOf(topic, partition);
  wire::MetadataResponsePartition result{.partition_index = partition.partition(),
                                         .leader_id = replicas.front()->broker_id,
                                         .leader_epoch = wire::ToLeaderEpoch(partition.leader_epoch() + context.gateways().epoch())};
  for (const GatewayInfo* gateway : replicas) result.replica_nodes.push_back(gateway->broker_id);
  if (context.metadata().IsOffline(name, partition.partition())) {
    result.error_code = wire::ErrorCode::kLeaderNotAvailable;
    result.leader_id = -1;
  } else {
    // The leader is always listed, and the gateway of an unreachable replica is dropped first.
    for (int i = 0; i < std::ssize(replicas); ++i) {
      const bool is_down = i > 0 && i < partition.replicas_size() && partition.replicas(i).state() == v1::REPLICA_STATE_UNREACHABLE;
      if (!is_down) result.isr_nodes.push_back(result.replica_nodes[static_cast<size_t>(i)]);
    }
    const auto in_sync = static_cast<size_t>(std::max(CountInSyncReplicas(context, topic, partition), 1));
    result.isr_nodes.resize(std::min(result.isr_nodes.size(), in_sync));
  }
  return result;
}

// As in Kafka, a client that may not describe the cluster gets no operation. `operations` outlives the task.
Task<void> FillClusterOperations(Context& context, int32_t& operations) {
  const int32_t allowed = co_await ClusterOperations(context);
  operations = MayInclude(allowed, acl_operation::kDescribe) ? allowed : 0;
}

class MetadataOperation {
 public:
  // The arguments outlive the operation.
  MetadataOperation(Context& context, const wire::MetadataRequest& request)
      : context_(context), request_(request), creates_topics_(request.allow_auto_topic_creation && context.settings().auto_create_topics) {}

  Task<wire::MetadataResponse> Run() {
    const bool all_topics = !request_.topics.has_value() || (context_.version() == 0 && request_.topics->empty());
    if (all_topics) {
      co_await DescribeAllTopics();
    } else {
      co_await DescribeRequestedTopics();
    }
    if (std::ranges::any_of(found_, [](const TopicPointer& topic) { return topic->topic().replication_factor() > 1; })) {
      co_await context_.metadata().lagging_replicas().Refresh(context_.caller().stop);
    }
    // There is no suspension until the topics are added, so every leader is among the brokers.
    const LiveGateways& gateways = context_.gateways();
    for (const GatewayInfo& gateway : gateways.shown()) {
      response_.brokers.push_back(
          {.node_id = gateway.broker_id, .host = gateway.address.host, .port = gateway.address.port, .rack = RackOf(gateway)});
    }
    response_.cluster_id = ToKafkaClusterId(context_.cluster().id());
    response_.controller_id = gateways.self().broker_id;
    for (const TopicPointer& topic : found_) AddTopic(*topic);
    if (lists_offsets_topic_) AddOffsetsTopic();
    co_await AddAuthorizedOperations();
    co_return std::move(response_);
  }

 private:
  // The response has no error code of its own, and an empty list would tell the client that its topics were deleted.
  Task<void> DescribeAllTopics() {
    const Task<client::Error> describe = Describe({});
    const client::Error error = co_await describe;
    if (error.ok()) co_await FindOffsetsTopic();
    if (error.ok() || error.code() == client::ErrorCode::kPermissionDenied || context_.caller().stop.stop_requested()) co_return;
    context_.SuppressResponse();
    context_.CloseConnection("cannot list the topics: " + error.ToString());
  }

  Task<void> FindOffsetsTopic() {
    std::vector<v1::TopicRef> topics(1);
    topics.front().set_name(std::string(kOffsetsTopic));
    const client::Result<std::vector<TopicPointer>> found = co_await context_.metadata().Describe(context_.caller(), topics);
    lists_offsets_topic_ = IsEmptyOffsetsTopic(kOffsetsTopic, found.error());
  }

  Task<void> DescribeRequestedTopics() {
    const std::vector<v1::TopicRef> topics = ValidReferences();
    for (size_t first = 0; first < topics.size(); first += kCallItemsMax) {
      const std::span<const v1::TopicRef> part = std::span(topics).subspan(first, std::min(kCallItemsMax, topics.size() - first));
      co_await DescribeByBisection(part);
    }
    const Task<void> creations =
        ForEachConcurrently(missing_.size(), kConcurrentCallsMax, [this](size_t i) { return CreateMissingTopic(missing_[i]); });
    co_await creations;
  }

  // Without duplicates.
  std::vector<v1::TopicRef> ValidReferences() {
    std::vector<v1::TopicRef> topics;
    std::set<std::pair<std::string, std::string>> seen;
    for (const wire::MetadataRequestTopic& requested : *request_.topics) {
      const bool is_offsets_topic = requested.topic_id == ToKafkaUuid(kOffsetsTopicId);
      const bool by_id = requested.topic_id != wire::Uuid{} && !is_offsets_topic;
      const std::string name = is_offsets_topic ? std::string(kOffsetsTopic) : by_id ? "" : requested.name.value_or("");
      const std::string id = by_id ? FromKafkaUuid(requested.topic_id) : "";
      if (!seen.emplace(name, id).second) continue;
      if (!by_id && !IsLegalTopicName(name)) {
        response_.topics.push_back({.error_code = wire::ErrorCode::kInvalidTopicException, .name = name});
        continue;
      }
      v1::TopicRef& topic = topics.emplace_back();
      topic.set_name(name);
      topic.set_topic_id(id);
    }
    return topics;
  }

  // One missing or denied topic fails a call. Bisection finds it with few calls. Each round has a bounded number of calls in flight.
  Task<void> DescribeByBisection(std::span<const v1::TopicRef> topics) {
    std::vector<std::span<const v1::TopicRef>> parts(1, topics);
    while (!parts.empty()) {
      std::vector<std::span<const v1::TopicRef>> halves;
      std::vector<Task<void>> calls;
      calls.reserve(parts.size());
      for (const std::span<const v1::TopicRef> part : parts) calls.push_back(DescribeOrSplit(part, halves));
      const Task<void> all = WhenAll(std::move(calls), kConcurrentCallsMax);
      co_await all;
      parts = std::move(halves);
    }
  }

  // Appends to `halves` what has to be described again. `halves` outlives the task.
  Task<void> DescribeOrSplit(std::span<const v1::TopicRef> topics, std::vector<std::span<const v1::TopicRef>>& halves) {
    const Task<client::Error> describe = Describe(topics);
    const client::Error error = co_await describe;
    if (error.ok()) co_return;
    const bool missing = error.reason() == client::reasons::kTopicNotFound;
    if (topics.size() > 1 && (missing || error.code() == client::ErrorCode::kPermissionDenied)) {
      halves.push_back(topics.first(topics.size() / 2));
      halves.push_back(topics.subspan(topics.size() / 2));
    } else if (IsEmptyOffsetsTopic(topics.front().name(), error)) {
      lists_offsets_topic_ = true;
    } else if (missing && creates_topics_ && !topics.front().name().empty()) {
      missing_.push_back(&topics.front());
    } else {
      for (const v1::TopicRef& topic : topics) AddError(topic, ToKafkaError(error, ErrorScope::kMetadata));
    }
  }

  // No `topics`: all that the client may see.
  Task<client::Error> Describe(std::span<const v1::TopicRef> topics) {
    const Task<client::Result<std::vector<TopicPointer>>> call =
        context_.metadata().Describe(context_.caller(), std::vector<v1::TopicRef>(topics.begin(), topics.end()));
    const client::Result<std::vector<TopicPointer>> described = co_await call;
    if (described.ok()) found_.insert(found_.end(), described->begin(), described->end());
    co_return described.error();
  }

  Task<void> CreateMissingTopic(const v1::TopicRef* topic) {
    const Task<client::Result<v1::Topic>> creation = CreateTopic(context_, {.name = topic->name()});
    const client::Result<v1::Topic> created = co_await creation;
    const wire::ErrorCode code = ToCreationError(created.error(), ErrorScope::kMetadata);
    if (code != wire::ErrorCode::kNone && code != wire::ErrorCode::kTopicAlreadyExists) {
      // Clients retry most of these errors silently.
      context_.LogWarning("cannot auto-create topic " + Escaped(topic->name()) + ": " + std::string(wire::ErrorName(code)));
      AddError(*topic, code);
      co_return;
    }
    const Task<client::Error> describe = Describe(std::span(topic, 1));
    const client::Error error = co_await describe;
    if (!error.ok()) AddError(*topic, wire::ErrorCode::kLeaderNotAvailable);
  }

  void AddError(const v1::TopicRef& topic, wire::ErrorCode code) {
    wire::MetadataResponseTopic& result = response_.topics.emplace_back();
    const bool by_id = topic.name().empty();
    result.error_code = by_id && code == wire::ErrorCode::kUnknownTopicOrPartition ? wire::ErrorCode::kUnknownTopicId : code;
    if (by_id) result.topic_id = ToKafkaUuid(topic.topic_id());
    else result.name = topic.name();
  }

  void AddTopic(const v1::TopicMetadata& topic) {
    const v1::TopicRef& reference = topic.topic().topic();
    wire::MetadataResponseTopic& result = response_.topics.emplace_back();
    result.name = reference.name();
    result.topic_id = ToKafkaUuid(reference.topic_id());
    result.partitions.reserve(static_cast<size_t>(topic.partitions_size()));
    for (const v1::Partition& partition : topic.partitions()) {
      result.partitions.push_back(DescribeKafkaPartition(context_, topic.topic(), partition));
    }
  }

  void AddOffsetsTopic() {
    v1::TopicMetadata topic;
    topic.mutable_topic()->mutable_topic()->set_name(std::string(kOffsetsTopic));
    topic.mutable_topic()->mutable_topic()->set_topic_id(std::string(kOffsetsTopicId));
    topic.add_partitions();
    AddTopic(topic);
    response_.topics.back().is_internal = true;
  }

  Task<void> AddAuthorizedOperations() {
    std::vector<AuthorizationQuery> topics;
    for (wire::MetadataResponseTopic& topic : response_.topics) {
      if (!request_.include_topic_authorized_operations || topic.error_code != wire::ErrorCode::kNone) continue;
      topics.push_back({.name = topic.name.value_or(""), .operations = &topic.topic_authorized_operations});
    }
    co_await FillAuthorizedOperations(context_, v1::RESOURCE_KIND_TOPIC, topics);
    if (request_.include_cluster_authorized_operations) co_await FillClusterOperations(context_, response_.cluster_authorized_operations);
  }

  Context& context_;
  const wire::MetadataRequest& request_;
  const bool creates_topics_;
  wire::MetadataResponse response_;
  std::vector<TopicPointer> found_;
  bool lists_offsets_topic_ = false;
  std::vector<const v1::TopicRef*> missing_;  // to be created
};

// The coordinator must be a listed broker, so with kafka.own_rack_only each rack has its own. Java's admin client and franz-go never
// connect to another, and librdkafka asks it for metadata, and then reads in that gateway's rack.
wire::FindCoordinatorResponseCoordinator LocateCoordinator(Context& context, int8_t key_type, const std::string& key) {
  wire::FindCoordinatorResponseCoordinator result{.key = key, .node_id = -1, .port = -1};
  if (key_type == kGroupKeyType || key_type == kTransactionKeyType) {
    const GatewayInfo& gateway = context.gateways().Pick(key, 0);
    result.node_id = gateway.broker_id;
    result.host = gateway.address.host;
    result.port = gateway.address.port;
  } else {
    context.LogUnsupported("coordinators of type " + std::to_string(key_type));
    result.error_code = wire::ErrorCode::kInvalidRequest;
    result.error_message = "Flotilla has coordinators only for consumer groups and transactions";
  }
  return result;
}

}  // namespace

Task<wire::MetadataResponse> HandleMetadata(Context& context, const wire::MetadataRequest& request) {
  MetadataOperation operation(context, request);
  co_return co_await operation.Run();
}

// A page of a Metadata response, by topic name.
Task<wire::DescribeTopicPartitionsResponse> HandleDescribeTopicPartitions(Context& context,
                                                                          const wire::DescribeTopicPartitionsRequest& request) {
  const wire::PartitionCursor start = request.cursor.value_or(wire::PartitionCursor());
  wire::MetadataRequest wanted;
  wanted.allow_auto_topic_creation = false;
  wanted.include_topic_authorized_operations = true;
  if (!request.topics.empty()) {
    std::vector<wire::MetadataRequestTopic>& topics = wanted.topics.emplace();
    for (const wire::DescribeTopicPartitionsRequestTopic& topic : request.topics) topics.emplace_back().name = topic.name;
  }
  MetadataOperation operation(context, wanted);
  wire::MetadataResponse metadata = co_await operation.Run();
  std::ranges::sort(metadata.topics, {}, &wire::MetadataResponseTopic::name);

  wire::DescribeTopicPartitionsResponse response;
  int32_t partitions_left = std::max(request.response_partition_limit, 1);
  for (const wire::MetadataResponseTopic& topic : metadata.topics) {
    const std::string name = topic.name.value_or("");
    if (name < start.topic_name) continue;
    if (partitions_left == 0) {
      response.next_cursor = {.topic_name = name};
      break;
    }
    wire::DescribedTopic& result = response.topics.emplace_back();
    result = {.error_code = topic.error_code, .name = name, .topic_id = topic.topic_id, .is_internal = topic.is_internal};
    result.topic_authorized_operations = topic.topic_authorized_operations;
    for (const wire::MetadataResponsePartition& partition : topic.partitions) {
      if (name == start.topic_name && partition.partition_index < start.partition_index) continue;
      if (partitions_left-- == 0) {
        response.next_cursor = {.topic_name = name, .partition_index = partition.partition_index};
        co_return response;
      }
      result.partitions.push_back({.error_code = partition.error_code,
                                   .partition_index = partition.partition_index,
                                   .leader_id = partition.leader_id,
                                   .leader_epoch = partition.leader_epoch,
                                   .replica_nodes = partition.replica_nodes,
                                   .isr_nodes = partition.isr_nodes});
    }
  }
  co_return response;
}

Task<wire::DescribeClusterResponse> HandleDescribeCluster(Context& context, const wire::DescribeClusterRequest& request) {
  wire::DescribeClusterResponse response;
  if (request.endpoint_type != kBrokerEndpointType) {
    const bool known = request.endpoint_type == kControllerEndpointType;
    response.error_code = known ? wire::ErrorCode::kMismatchedEndpointType : wire::ErrorCode::kUnsupportedEndpointType;
    response.error_message = "a gateway is a broker endpoint; use bootstrap.servers";
    co_return std::move(response);
  }
  if (request.include_cluster_authorized_operations) co_await FillClusterOperations(context, response.cluster_authorized_operations);
  response.cluster_id = ToKafkaClusterId(context.cluster().id());
  response.controller_id = context.gateways().self().broker_id;
  for (const GatewayInfo& gateway : context.gateways().shown()) {
    response.brokers.push_back(
        {.broker_id = gateway.broker_id, .host = gateway.address.host, .port = gateway.address.port, .rack = RackOf(gateway)});
  }
  co_return std::move(response);
}

// Versions up to 3 have one key, and encode only the response's own fields. Later versions encode only `coordinators`.
Task<wire::FindCoordinatorResponse> HandleFindCoordinator(Context& context, const wire::FindCoordinatorRequest& request) {
  constexpr int16_t kFirstBatchedVersion = 4;
  wire::FindCoordinatorResponse response;
  for (const std::string& key : request.coordinator_keys)
    response.coordinators.push_back(LocateCoordinator(context, request.key_type, key));
  if (context.version() < kFirstBatchedVersion) {
    const wire::FindCoordinatorResponseCoordinator only = LocateCoordinator(context, request.key_type, request.key);
    response.error_code = only.error_code;
    response.error_message = only.error_message;
    response.node_id = only.node_id;
    response.host = only.host;
    response.port = only.port;
  }
  co_return std::move(response);
}

}  // namespace flotilla::gateway::kafka
