// DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and ListConfigResources.
#include <algorithm>
#include <array>
#include <chrono>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/gateway/kafka/admin/admin_handlers.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/admin/topic_settings.h"
#include "client/gateway/kafka/groups/offsets_topic.h"
#include "client/gateway/kafka/share/share_groups.h"
#include "client/gateway/kafka/wire/config_messages.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr int8_t kTopicConfigResource = 2;
constexpr int8_t kBrokerConfigResource = 4;
constexpr int8_t kGroupConfigResource = 32;

// An attempt fails when another change of the same topic comes between its read and its write.
constexpr int kAlterAttemptsMax = 20;
constexpr Duration kAlterBackoffStep = std::chrono::milliseconds(10);

// The nodes' (flotilla/v1/group.proto).
constexpr Duration kOffsetRetention = std::chrono::days(30);

using ConfigDescription = client::Result<std::vector<DescribedConfig>>;

template <typename Resource>
std::string KeyOfConfigResource(const Resource& resource) {
  return std::to_string(resource.resource_type) + ":" + resource.resource_name;
}

// The response for `resource`, with an error unless the resource is a topic with a legal name, a broker or a group.
template <typename ItemResponse, typename Resource>
ItemResponse CheckConfigResource(Context& context, const Resource& resource) {
  ItemResponse response;
  response.resource_type = resource.resource_type;
  response.resource_name = resource.resource_name;
  if (std::ranges::count(std::array{kTopicConfigResource, kBrokerConfigResource, kGroupConfigResource}, resource.resource_type) == 0) {
    const std::string feature = "configs of resource type " + std::to_string(resource.resource_type);
    context.LogUnsupported(feature);
    SetItemError(response, wire::ErrorCode::kInvalidRequest,
                 feature + " are not supported; only topics, brokers and share groups have configs");
  } else if (resource.resource_type == kTopicConfigResource && !IsLegalTopicName(resource.resource_name)) {
    SetItemError(response, wire::ErrorCode::kInvalidTopicException, "topic name " + Escaped(resource.resource_name) + " is not legal");
  }
  return response;
}

// ---- DescribeConfigs

Task<ConfigDescription> DescribeConfigsOfTopic(Context& context, std::string name) {
  const client::Result<TopicSettings> read = co_await ReadTopicSettings(context, context.caller(), name);
  if (IsEmptyOffsetsTopic(name, read.error())) {
    LayeredSettings settings;
    settings.topic["cleanup"] = "compact";
    co_return DescribeTopicConfigs(settings, 1);
  }
  if (!read.ok()) co_return read.error();
  co_return DescribeTopicConfigs(read->settings, read->replication_factor);
}

// The replication factor that a new topic gets. Debezium reads it, and asks for it when it creates its schema history.
Task<client::Result<std::string>> EffectiveReplicationFactor(Context& context, LayeredSettings cluster) {
  if (context.settings().default_replication_factor != 0) co_return std::to_string(context.settings().default_replication_factor);
  v1::GetMetadataRequest call;
  call.set_nodes_only(true);
  v1::GetMetadataResponse result;
  const client::Error error = co_await context.Call(call, result);
  if (!error.ok()) co_return error;
  int nodes = 0;
  for (const v1::Node& node : result.nodes()) nodes += node.mode() == v1::NODE_MODE_DECOMMISSIONING ? 0 : 1;
  cluster.cluster.merge(cluster.defaults);
  const std::string configured = cluster.cluster["default_replication_factor"];
  // A cluster with fewer nodes than its default uses 1.
  const bool fits = (configured == "3" && nodes >= 3) || (configured == "5" && nodes >= 5);
  co_return fits ? configured : std::string("1");
}

void AddGatewayConfigs(const Context& context, const std::string& replication_factor, LayeredSettings cluster,
                       std::vector<DescribedConfig>& configs) {
  const auto add = [&configs](const char* name, ConfigType type, std::string value) {
    configs.push_back(
        {name, std::move(value), ConfigSource::kStaticBroker, type, "Follows from the configuration of the gateway or the cluster."});
  };
  const auto in_ms = [](Duration duration) { return std::to_string(duration / std::chrono::milliseconds(1)); };
  const Settings& settings = context.settings();
  const GatewayInfo& self = context.gateways().self();
  const std::string protocol = std::string(settings.allow_anonymous ? "" : "SASL_") + (settings.listener_uses_tls ? "SSL" : "PLAINTEXT");
  cluster.cluster.merge(cluster.defaults);
  add("advertised.listeners", ConfigType::kList, protocol + "://" + config::ToString(self.address));
  add("auto.create.topics.enable", ConfigType::kBoolean, settings.auto_create_topics ? "true" : "false");
  add("broker.id", ConfigType::kInt, std::to_string(self.broker_id));
  if (!self.rack.empty()) add("broker.rack", ConfigType::kString, self.rack);
  add("connections.max.idle.ms", ConfigType::kLong, in_ms(settings.idle_timeout));
  add("default.replication.factor", ConfigType::kInt, replication_factor);
  add("delete.topic.enable", ConfigType::kBoolean, "true");
  add("group.consumer.heartbeat.interval.ms", ConfigType::kInt, in_ms(settings.consumer_heartbeat_interval));
  add("group.consumer.session.timeout.ms", ConfigType::kInt, in_ms(settings.consumer_session_timeout));
  add("group.initial.rebalance.delay.ms", ConfigType::kInt, in_ms(settings.initial_rebalance_delay));
  add("listeners", ConfigType::kList, protocol + "://" + config::ToString(self.address));
  add("min.insync.replicas", ConfigType::kInt, std::to_string(std::stoi(replication_factor) / 2 + 1));
  add("node.id", ConfigType::kInt, std::to_string(self.broker_id));
  add("num.partitions", ConfigType::kInt, std::to_string(settings.default_partitions));
  add("offsets.retention.minutes", ConfigType::kInt, std::to_string(kOffsetRetention / std::chrono::minutes(1)));
  add("socket.request.max.bytes", ConfigType::kInt, std::to_string(settings.request_bytes_max));
  add("transaction.max.timeout.ms", ConfigType::kInt, cluster.cluster["transaction_timeout_ms_max"]);
  add("unclean.leader.election.enable", ConfigType::kBoolean, "false");
}

// As in Kafka, the empty name stands for the defaults that are set for the whole cluster.
Task<ConfigDescription> DescribeConfigsOfBroker(Context& context, std::string name) {
  const client::Result<LayeredSettings> read = co_await ReadClusterSettings(context);
  if (!read.ok()) co_return read.error();
  LayeredSettings cluster = *read;
  if (name.empty()) {
    cluster.defaults.clear();
    co_return DescribeTopicDefaults(cluster);
  }
  const client::Result<std::string> replication_factor = co_await EffectiveReplicationFactor(context, cluster);
  if (!replication_factor.ok()) co_return replication_factor.error();
  std::vector<DescribedConfig> configs = DescribeTopicDefaults(cluster);
  AddGatewayConfigs(context, *replication_factor, cluster, configs);
  co_return std::move(configs);
}

void AddRequestedConfigs(Context& context, const wire::DescribeConfigsRequest& request,
                         const wire::DescribeConfigsRequestResource& resource, const std::vector<DescribedConfig>& configs,
                         wire::DescribeConfigsResponseResult& response) {
  std::set<std::string_view> wanted;  // empty: all
  if (resource.configuration_keys.has_value()) wanted.insert(resource.configuration_keys->begin(), resource.configuration_keys->end());
  for (const DescribedConfig& config : configs) {
    if (!wanted.empty() && !wanted.contains(config.name)) continue;
    wire::DescribeConfigsResponseConfig& added = response.configs.emplace_back();
    added.name = config.name;
    added.value = config.value;
    added.read_only = resource.resource_type == kBrokerConfigResource;
    added.config_source = static_cast<int8_t>(config.source);
    added.config_type = static_cast<int8_t>(config.type);
    if (request.include_synonyms) added.synonyms.push_back({config.name, config.value, added.config_source});
    if (request.include_documentation) added.documentation = config.documentation;
    const size_t entry_bytes = sizeof added + config.name.size() + config.value.size();
    context.AddResponseBytes((request.include_synonyms ? 2 : 1) * entry_bytes +
                             (request.include_documentation ? config.documentation.size() : 0));
  }
}

Task<wire::DescribeConfigsResponseResult> DescribeOneResource(Context& context, const wire::DescribeConfigsRequest& request,
                                                              const wire::DescribeConfigsRequestResource& resource, bool /*repeated*/) {
  auto response = CheckConfigResource<wire::DescribeConfigsResponseResult>(context, resource);
  const std::string& name = resource.resource_name;
  const std::string broker_id = std::to_string(context.gateways().self().broker_id);
  const bool is_broker = resource.resource_type == kBrokerConfigResource;
  if (is_broker && !name.empty() && name != broker_id) {
    SetItemError(response, wire::ErrorCode::kInvalidRequest, "this is broker " + broker_id + "; ask broker " + Escaped(name) + " itself");
  }
  if (response.error_code != wire::ErrorCode::kNone) co_return std::move(response);
  SetItemError(response, context.AdmitResponseItem(wire::ErrorCode::kRequestTimedOut), "the response is full; ask for fewer resources");
  if (response.error_code != wire::ErrorCode::kNone) co_return std::move(response);

  auto describe = is_broker ? &DescribeConfigsOfBroker : &DescribeConfigsOfTopic;
  if (resource.resource_type == kGroupConfigResource) describe = &DescribeConfigsOfGroup;
  const ConfigDescription configs = co_await describe(context, name);
  SetItemError(response, ToKafkaError(configs.error(), ErrorScope::kConfigs), configs.error().message());
  if (configs.ok()) AddRequestedConfigs(context, request, resource, *configs, response);
  co_return std::move(response);
}

Task<wire::DescribeConfigsResponse> HandleDescribeConfigs(Context& context, const wire::DescribeConfigsRequest& request) {
  wire::DescribeConfigsResponse response;
  const auto task =
      ServeItems(context, request, request.resources, &KeyOfConfigResource<wire::DescribeConfigsRequestResource>, &DescribeOneResource);
  std::vector<wire::DescribeConfigsResponseResult> results = co_await task;
  response.results = std::move(results);
  co_return std::move(response);
}

// ---- AlterConfigs and IncrementalAlterConfigs

// An empty change that is only validated: nothing but a denial matters.
Task<client::Error> AuthorizeAlterConfigs(Context& context, std::string name) {
  v1::UpdateConfigRequest call;
  call.mutable_resource()->mutable_topic()->set_name(name);
  call.set_validate_only(true);
  v1::UpdateConfigResponse result;
  const client::Error error = co_await context.Call(call, result);
  co_return error.code() == client::ErrorCode::kInvalidArgument ? client::Error() : error;
}

// The settings for an edit depend on the cleanup policy, so the write is conditional on the version that was read.
// `edits` outlives the task.
Task<client::Error> EditTopicConfigs(Context& context, std::string name, const std::vector<ConfigEdit>& edits, bool validate_only) {
  EventLoop& loop = context.loop();
  const std::stop_token stop = context.caller().stop;
  // The gateway reads the settings itself, because the client may be denied DescribeConfigs.
  const client::Error denial = co_await AuthorizeAlterConfigs(context, name);
  if (!denial.ok()) co_return denial;
  Caller gateway = Caller::Gateway(stop);
  for (int attempt = 1; attempt <= kAlterAttemptsMax; ++attempt) {
    const client::Result<TopicSettings> read = co_await ReadTopicSettings(context, gateway, name);
    if (!read.ok()) co_return read.error();
    const client::Result<SettingsChange> change = co_await TranslateForCluster(context, read->settings.topic, edits);
    if (!change.ok() || (change->set.empty() && change->unset.empty())) co_return change.error();

    v1::UpdateConfigRequest call;
    *call.mutable_resource()->mutable_topic() = read->topic;
    call.mutable_set_values()->insert(change->set.begin(), change->set.end());
    for (const std::string& setting : change->unset) call.add_unset_names(setting);
    call.set_expected_version(read->version);
    call.set_validate_only(validate_only);
    v1::UpdateConfigResponse result;
    const client::Error error = co_await context.Call(call, result);
    if (error.ok() && !validate_only) context.metadata().Invalidate(name, result.metadata_version());
    if (error.reason() != "VERSION_MISMATCH") co_return error;
    const Duration backoff = attempt * kAlterBackoffStep;
    co_await Sleep(loop, backoff, stop);
  }
  co_return client::Error(client::ErrorCode::kAborted, client::reasons::kTimedOut, client::Retry::kSafe,
                          "other clients keep changing the configs of topic " + Escaped(name) + "; try again");
}

client::Error InvalidEditError(const std::string& config_name, std::string_view problem) {
  return client::Error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever,
                       "config " + Escaped(config_name) + " " + std::string(problem));
}

int8_t OperationOfConfig(const wire::AlterConfigsRequestConfig& /*config*/) { return static_cast<int8_t>(ConfigOperation::kSet); }
int8_t OperationOfConfig(const wire::IncrementalAlterConfigsRequestConfig& config) { return config.config_operation; }

// Appends the resource's edits to `edits`.
template <typename Resource>
client::Error AddConfigEdits(const Resource& resource, std::vector<ConfigEdit>& edits) {
  std::set<std::string_view> names;
  for (const auto& config : resource.configs) {
    const auto operation = static_cast<ConfigOperation>(OperationOfConfig(config));
    if (operation < ConfigOperation::kSet || operation > ConfigOperation::kSubtract)
      return InvalidEditError(config.name, "has an unknown operation");
    if (operation != ConfigOperation::kDelete && !config.value.has_value()) return InvalidEditError(config.name, "has a null value");
    if (!names.insert(config.name).second) return InvalidEditError(config.name, "is named more than once");
    edits.push_back({config.name, operation, config.value.value_or("")});
  }
  return {};
}

template <typename ItemResponse, typename Request, typename Resource>
Task<ItemResponse> AlterOneResource(Context& context, const Request& request, const Resource& resource, bool repeated) {
  auto response = CheckConfigResource<ItemResponse>(context, resource);
  if (response.error_code != wire::ErrorCode::kNone) co_return std::move(response);
  std::vector<ConfigEdit> edits;
  const bool is_group = resource.resource_type == kGroupConfigResource;
  const bool replaces_all = context.header().api_key == wire::ApiKey::kAlterConfigs;
  if (replaces_all) edits = is_group ? DeleteAllShareConfigs() : DeleteAllConfigs();
  const client::Error malformed = AddConfigEdits(resource, edits);
  if (resource.resource_type == kBrokerConfigResource) {
    context.LogUnsupported("altering broker configs");
    SetItemError(response, wire::ErrorCode::kInvalidRequest,
                 "broker configs are read-only; change the cluster's settings with the flotilla CLI, or the gateway's configuration file");
  } else if (repeated) {
    SetItemError(response, wire::ErrorCode::kInvalidRequest, "the request names this resource more than once");
  } else if (!malformed.ok()) {
    SetItemError(response, wire::ErrorCode::kInvalidRequest, malformed.message());
  } else {
    const auto edit = is_group ? &EditGroupConfigs : &EditTopicConfigs;
    client::Error error = co_await edit(context, resource.resource_name, edits, request.validate_only);
    error = ProtectOffsetsTopic(resource.resource_name, error);
    SetItemError(response, ToKafkaError(error, ErrorScope::kConfigs), error.message());
  }
  co_return std::move(response);
}

template <typename Request, typename Response>
Task<Response> HandleAlterConfigs(Context& context, const Request& request) {
  using Resource = typename decltype(Request::resources)::value_type;
  using ItemResponse = typename decltype(Response::responses)::value_type;
  const auto task =
      ServeItems(context, request, request.resources, &KeyOfConfigResource<Resource>, &AlterOneResource<ItemResponse, Request, Resource>);
  std::vector<ItemResponse> responses = co_await task;
  Response response;
  response.responses = std::move(responses);
  co_return std::move(response);
}

// Version 0 lists only the subscriptions of client metrics, and there are none.
Task<wire::ListConfigResourcesResponse> HandleListConfigResources(Context& context, const wire::ListConfigResourcesRequest& request) {
  const auto lists = [&](int8_t type) {
    return context.version() > 0 && (request.resource_types.empty() || std::ranges::count(request.resource_types, type) > 0);
  };
  wire::ListConfigResourcesResponse response;
  if (lists(kTopicConfigResource)) {
    const client::Result<std::vector<TopicPointer>> topics = co_await context.metadata().Describe(context.caller(), {});
    response.error_code = ToKafkaError(topics.error(), ErrorScope::kAdmin);
    if (!topics.ok()) co_return response;
    for (const TopicPointer& topic : *topics) {
      response.config_resources.push_back({.resource_name = topic->topic().topic().name(), .resource_type = kTopicConfigResource});
    }
  }
  if (lists(kGroupConfigResource) && context.cluster().HasLevel(kShareGroupsLevel)) {
    v1::ListQueuesRequest call;
    v1::ListQueuesResponse all;
    const client::Error error = co_await CallForAllPages(context, call, all);
    response.error_code = ToKafkaError(error, ErrorScope::kAdmin);
    for (const v1::QueueSummary& queue : all.queues()) {
      response.config_resources.push_back({.resource_name = queue.queue(), .resource_type = kGroupConfigResource});
    }
  }
  if (lists(kBrokerConfigResource)) {
    for (const GatewayInfo& gateway : context.gateways().shown()) {
      response.config_resources.push_back({.resource_name = std::to_string(gateway.broker_id), .resource_type = kBrokerConfigResource});
    }
  }
  co_return response;
}

}  // namespace

void RegisterConfigHandlers(DispatchTable& table) {
  table.Add(&HandleListConfigResources);
  table.Add(&HandleDescribeConfigs);
  table.Add(&HandleAlterConfigs<wire::AlterConfigsRequest, wire::AlterConfigsResponse>);
  table.Add(&HandleAlterConfigs<wire::IncrementalAlterConfigsRequest, wire::IncrementalAlterConfigsResponse>);
}

}  // namespace flotilla::gateway::kafka
