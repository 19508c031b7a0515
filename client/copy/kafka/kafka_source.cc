#include <algorithm>
#include <numeric>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "client/copy/clusters.h"
#include "client/copy/kafka/kafka_client.h"
#include "client/copy/kafka/kafka_reader.h"
#include "client/copy/kafka/kafka_records.h"
#include "client/copy/patterns.h"

namespace flotilla::copy {
namespace {

using KafkaEvent = KafkaPointer<rd_kafka_event_t, rd_kafka_event_destroy>;
using KafkaMetadata = KafkaPointer<const rd_kafka_metadata_t, rd_kafka_metadata_destroy>;
using KafkaPartitions = KafkaPointer<rd_kafka_topic_partition_list_t, rd_kafka_topic_partition_list_destroy>;

// Topics in one DescribeConfigs request. Each has about 2 KiB of configs.
constexpr size_t kKafkaDescribedTopicsMax = 500;

// librdkafka does not report the flag. Other names that begin with "__" belong to applications, such as Debezium's heartbeats.
bool IsInternalKafkaTopic(const std::string& name) {
  return name == "__consumer_offsets" || name == "__transaction_state" || name == "__share_group_state" || name == "__remote_log_metadata";
}

// One request of librdkafka's admin API.
class KafkaAdminRequest {
 public:
  explicit KafkaAdminRequest(KafkaClient& kafka)
      : kafka_(kafka),
        queue_(rd_kafka_queue_new(kafka.handle())),
        options_(rd_kafka_AdminOptions_new(kafka.handle(), RD_KAFKA_ADMIN_OP_ANY)) {
    rd_kafka_AdminOptions_set_request_timeout(options_.get(), kafka.timeout_ms(), nullptr, 0);
  }

  // For ListConsumerGroupOffsets. A partition with a pending offset then has the error UNSTABLE_OFFSET_COMMIT.
  Error RequireStableOffsets() {
    const KafkaPointer<rd_kafka_error_t, rd_kafka_error_destroy> error(rd_kafka_AdminOptions_set_require_stable_offsets(options_.get(), 1));
    return error == nullptr ? Error() : KafkaError(rd_kafka_error_code(error.get()), rd_kafka_error_string(error.get()));
  }

  rd_kafka_queue_t* queue() const { return queue_.get(); }
  const rd_kafka_AdminOptions_t* options() const { return options_.get(); }

  Result<KafkaEvent> Await(const std::string& what) {
    // librdkafka reports its own timeout first.
    KafkaEvent event(rd_kafka_queue_poll(queue_.get(), 2 * kafka_.timeout_ms() + 1000));
    const rd_kafka_resp_err_t code = event == nullptr ? RD_KAFKA_RESP_ERR__TIMED_OUT : rd_kafka_event_error(event.get());
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return kafka_.Explain(code, what);
    return Result<KafkaEvent>(std::move(event));
  }

 private:
  KafkaClient& kafka_;
  const KafkaQueue queue_;
  const KafkaPointer<rd_kafka_AdminOptions_t, rd_kafka_AdminOptions_destroy> options_;
};

std::vector<KafkaConfig> ConfigsOfKafkaResource(const rd_kafka_ConfigResource_t* resource) {
  size_t count = 0;
  const rd_kafka_ConfigEntry_t** entries = rd_kafka_ConfigResource_configs(resource, &count);
  std::vector<KafkaConfig> configs;
  for (const rd_kafka_ConfigEntry_t* entry : std::span(entries, count)) {
    if (rd_kafka_ConfigEntry_value(entry) == nullptr) continue;
    configs.push_back({.name = rd_kafka_ConfigEntry_name(entry),
                       .value = rd_kafka_ConfigEntry_value(entry),
                       .set_on_topic = rd_kafka_ConfigEntry_source(entry) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG});
  }
  return configs;
}

Error NotInKafkaError(const std::string& what) {
  return Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever, what + " cannot be copied from Kafka");
}

class KafkaSource final : public Source {
 public:
  KafkaSource(KafkaOptions options, const Clock& clock) : options_(std::move(options)), clock_(clock) {}

  v1::CopyOriginKind kind() const override { return v1::COPY_ORIGIN_KIND_KAFKA; }

  Result<std::string> ClusterId() override {
    if (const Result<KafkaMetadata> metadata = ReadMetadata(/*all_topics=*/false); !metadata.ok()) return metadata.error();
    char* const id = rd_kafka_clusterid(kafka_->handle(), kafka_->timeout_ms());
    if (id == nullptr) return KafkaError(RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE, options_.bootstrap_servers + " reports no cluster id");
    std::string text = id;
    rd_kafka_mem_free(kafka_->handle(), id);
    return text;
  }

  Result<std::vector<SourceTopic>> ListTopics(const std::vector<std::string>& patterns) override {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaMetadata metadata, ReadMetadata(/*all_topics=*/true));
    std::vector<SourceTopic> topics;
    for (const rd_kafka_metadata_topic_t& topic : std::span(metadata->topics, static_cast<size_t>(metadata->topic_cnt))) {
      const std::string name = topic.topic;
      if (IsInternalKafkaTopic(name) || !MatchesAny(patterns, name) || topic.err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) continue;
      if (topic.partition_cnt == 0)
        return kafka_->Explain(topic.err != 0 ? topic.err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, "topic " + name);
      topics.push_back(
          {.key = {.name = name, .id = ""}, .partition_count = topic.partition_cnt, .replication_factor = topic.partitions[0].replica_cnt});
    }
    std::sort(topics.begin(), topics.end(), [](const SourceTopic& a, const SourceTopic& b) { return a.key < b.key; });
    for (size_t first = 0; first < topics.size(); first += kKafkaDescribedTopicsMax) {
      const std::span<SourceTopic> page = std::span(topics).subspan(first, std::min(kKafkaDescribedTopicsMax, topics.size() - first));
      if (Error error = ReadSettings(page); !error.ok()) return error;
    }
    std::erase_if(topics, [](const SourceTopic& topic) { return topic.config.empty(); });  // deleted meanwhile
    return topics;
  }

  Error ConfirmDeleted(const std::string& topic) override {
    if (Error error = Connect(); !error.ok()) return error;
    SourceTopic described{.key = {.name = topic, .id = ""}};
    return ReadSettings({&described, 1});
  }

  Error CheckMayDescribeGroup(const std::string& group) override {
    if (Error error = Connect(); !error.ok()) return error;
    return OffsetsOfGroup(group, {}, nullptr).error();
  }
  Error CheckMayDescribeQueue(const std::string& /*queue*/) override { return {}; }

  Result<std::vector<PartitionOffsets>> ListOffsets(const SourceTopic& topic) override {
    if (Error error = Connect(); !error.ok()) return error;
    std::vector<int32_t> partitions(static_cast<size_t>(topic.partition_count));
    std::iota(partitions.begin(), partitions.end(), 0);
    // In this order, each offset is at least the one before.
    const auto starts = kafka_->ListOffsets(topic.key.name, partitions, RD_KAFKA_OFFSET_BEGINNING, kafka_->timeout_ms());
    if (!starts.ok()) return starts.error();
    const auto stable = read_committed_->ListOffsets(topic.key.name, partitions, RD_KAFKA_OFFSET_END, kafka_->timeout_ms());
    if (!stable.ok()) return stable.error();
    const auto ends = kafka_->ListOffsets(topic.key.name, partitions, RD_KAFKA_OFFSET_END, kafka_->timeout_ms());
    if (!ends.ok()) return ends.error();
    std::vector<PartitionOffsets> offsets;
    offsets.reserve(partitions.size());
    for (size_t i = 0; i < partitions.size(); ++i) {
      offsets.push_back({.log_start_offset = (*starts)[i], .last_stable_offset = (*stable)[i], .high_watermark = (*ends)[i]});
    }
    return offsets;
  }

  Result<std::vector<int64_t>> ReadSince(const SourceTopic& topic) override {
    return std::vector<int64_t>(static_cast<size_t>(topic.partition_count));
  }

  Result<GroupOffsets> ListGroupOffsets(const std::vector<std::string>& group_patterns, const std::vector<TopicKey>& topics) override {
    GroupOffsets groups;
    if (topics.empty()) return groups;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::set<std::string> names, ListGroups());
    std::set<std::string> topic_names;
    for (const TopicKey& topic : topics) topic_names.insert(topic.name);
    // librdkafka 2.0 loses the flag require_stable in a request for all partitions.
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaPartitions wanted, options_.require_stable_offsets
                                                                      ? ListPartitions(topic_names)
                                                                      : Result<KafkaPartitions>(KafkaPartitions()));
    for (const std::string& name : names) {
      if (!MatchesAny(group_patterns, name)) continue;
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::vector<CommittedOffset> offsets, OffsetsOfGroup(name, topic_names, wanted.get()));
      if (!offsets.empty()) groups[name] = std::move(offsets);
    }
    return groups;
  }

  Result<QueueStates> ExportQueues(const std::vector<std::string>& /*queue_patterns*/, const std::vector<TopicKey>& /*topics*/) override {
    return QueueStates();
  }
  Result<AccessExport> ExportAccess(const std::string& /*known_fingerprint*/) override { return NotInKafkaError("users and grants"); }
  Error VisitKeys(const std::function<Error(const v1::KeyValue&)>& /*visit*/) override { return NotInKafkaError("a key-value store"); }

  std::unique_ptr<Reader> NewReader() override { return NewKafkaReader(options_, clock_); }

 private:
  // Begins every call. It also drains librdkafka's queue of connection errors.
  Error Connect() {
    for (auto [kafka, isolation] :
         {std::pair(&kafka_, KafkaIsolation::kReadUncommitted), std::pair(&read_committed_, KafkaIsolation::kReadCommitted)}) {
      if (*kafka == nullptr) {
        FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::unique_ptr<KafkaClient> created, KafkaClient::Create(options_, isolation));
        *kafka = std::move(created);
      }
      rd_kafka_poll((*kafka)->handle(), 0);
    }
    return {};
  }

  Result<KafkaMetadata> ReadMetadata(bool all_topics) {
    if (Error error = Connect(); !error.ok()) return error;
    const rd_kafka_metadata_t* metadata = nullptr;
    const rd_kafka_resp_err_t code = rd_kafka_metadata(kafka_->handle(), all_topics ? 1 : 0, nullptr, &metadata, kafka_->timeout_ms());
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return kafka_->Explain(code, "reading the metadata of " + options_.bootstrap_servers);
    kafka_->ClearConnectionError();
    return KafkaMetadata(metadata);
  }

  // A topic that does not exist gets no settings.
  Error ReadSettings(std::span<SourceTopic> topics) {
    std::vector<rd_kafka_ConfigResource_t*> resources;
    resources.reserve(topics.size());
    for (const SourceTopic& topic : topics)
      resources.push_back(rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic.key.name.c_str()));
    KafkaAdminRequest request(*kafka_);
    rd_kafka_DescribeConfigs(kafka_->handle(), resources.data(), resources.size(), request.options(), request.queue());
    rd_kafka_ConfigResource_destroy_array(resources.data(), resources.size());
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaEvent event, request.Await("describing the configs of topics"));

    size_t count = 0;
    const rd_kafka_ConfigResource_t** results =
        rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(event.get()), &count);
    if (count != topics.size()) return kafka_->Explain(RD_KAFKA_RESP_ERR__PARTIAL, "describing the configs of topics");
    for (size_t i = 0; i < count; ++i) {  // in the order of the request
      const rd_kafka_resp_err_t code = rd_kafka_ConfigResource_error(results[i]);
      if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) continue;
      if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return kafka_->Explain(code, "describing the configs of topic " + topics[i].key.name);
      topics[i].config = SettingsOfKafkaTopic(ConfigsOfKafkaResource(results[i]));
    }
    return {};
  }

  Result<std::set<std::string>> ListGroups() {
    if (Error error = Connect(); !error.ok()) return error;
    KafkaAdminRequest request(*kafka_);
    rd_kafka_ListConsumerGroups(kafka_->handle(), request.options(), request.queue());
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaEvent event, request.Await("listing consumer groups"));
    const rd_kafka_ListConsumerGroups_result_t* result = rd_kafka_event_ListConsumerGroups_result(event.get());
    size_t count = 0;
    // Each broker lists only the groups that it coordinates.
    const rd_kafka_error_t** errors = rd_kafka_ListConsumerGroups_result_errors(result, &count);
    if (count > 0) return kafka_->Explain(rd_kafka_error_code(errors[0]), "listing consumer groups");
    const rd_kafka_ConsumerGroupListing_t** listings = rd_kafka_ListConsumerGroups_result_valid(result, &count);
    std::set<std::string> names;
    for (size_t i = 0; i < count; ++i) names.emplace(rd_kafka_ConsumerGroupListing_group_id(listings[i]));

    // That call drops the groups of group.protocol=streams. This one has them, and does not report a broker that fails.
    const rd_kafka_group_list* list = nullptr;
    const rd_kafka_resp_err_t code = rd_kafka_list_groups(kafka_->handle(), nullptr, &list, kafka_->timeout_ms());
    const KafkaPointer<const rd_kafka_group_list, rd_kafka_group_list_destroy> all(list);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return kafka_->Explain(code, "listing groups");
    for (const rd_kafka_group_info& group : std::span(all->groups, static_cast<size_t>(all->group_cnt))) names.emplace(group.group);
    return names;
  }

  Result<KafkaPartitions> ListPartitions(const std::set<std::string>& topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaMetadata metadata, ReadMetadata(/*all_topics=*/true));
    KafkaPartitions partitions(rd_kafka_topic_partition_list_new(0));
    for (const rd_kafka_metadata_topic_t& topic : std::span(metadata->topics, static_cast<size_t>(metadata->topic_cnt))) {
      if (!topics.contains(topic.topic)) continue;
      if (topic.partition_cnt == 0) return kafka_->Explain(RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, std::string("topic ") + topic.topic);
      rd_kafka_topic_partition_list_add_range(partitions.get(), topic.topic, 0, topic.partition_cnt - 1);
    }
    return Result<KafkaPartitions>(std::move(partitions));
  }

  // `wanted` null: all partitions.
  Result<std::vector<CommittedOffset>> OffsetsOfGroup(const std::string& group, const std::set<std::string>& topics,
                                                      const rd_kafka_topic_partition_list_t* wanted) {
    const std::string what = "reading the offsets of group " + group;
    KafkaAdminRequest request(*kafka_);
    if (Error error = options_.require_stable_offsets ? request.RequireStableOffsets() : Error(); !error.ok()) return error;
    rd_kafka_ListConsumerGroupOffsets_t* query = rd_kafka_ListConsumerGroupOffsets_new(group.c_str(), wanted);
    rd_kafka_ListConsumerGroupOffsets(kafka_->handle(), &query, 1, request.options(), request.queue());
    rd_kafka_ListConsumerGroupOffsets_destroy(query);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const KafkaEvent event, request.Await(what));

    size_t count = 0;
    const rd_kafka_group_result_t** results =
        rd_kafka_ListConsumerGroupOffsets_result_groups(rd_kafka_event_ListConsumerGroupOffsets_result(event.get()), &count);
    if (count != 1) return kafka_->Explain(RD_KAFKA_RESP_ERR__PARTIAL, what);
    if (const rd_kafka_error_t* error = rd_kafka_group_result_error(results[0])) return kafka_->Explain(rd_kafka_error_code(error), what);
    std::vector<CommittedOffset> offsets;
    const rd_kafka_topic_partition_list_t* partitions = rd_kafka_group_result_partitions(results[0]);
    for (int i = 0; partitions != nullptr && i < partitions->cnt; ++i) {
      const rd_kafka_topic_partition_t& partition = partitions->elems[i];
      if (!topics.contains(partition.topic)) continue;
      if (partition.err == RD_KAFKA_RESP_ERR_UNSTABLE_OFFSET_COMMIT) {
        return KafkaError(partition.err, "group " + group + " has offsets of topic " + partition.topic +
                                             " in an open transaction; stop its consumers, and run the command again when it has ended");
      }
      if (partition.err != RD_KAFKA_RESP_ERR_NO_ERROR) return kafka_->Explain(partition.err, what);
      if (partition.offset < 0) continue;
      offsets.push_back({.topic = partition.topic, .partition = partition.partition, .offset = partition.offset});
      if (partition.metadata != nullptr)
        offsets.back().metadata.assign(static_cast<const char*>(partition.metadata), partition.metadata_size);
    }
    // Kafka's order is arbitrary, and callers compare one result with the next.
    std::sort(offsets.begin(), offsets.end(), [](const CommittedOffset& a, const CommittedOffset& b) {
      return std::tie(a.topic, a.partition) < std::tie(b.topic, b.partition);
    });
    return offsets;
  }

  const KafkaOptions options_;
  const Clock& clock_;
  std::unique_ptr<KafkaClient> kafka_;           // its end offset is the high watermark
  std::unique_ptr<KafkaClient> read_committed_;  // its end offset is the last stable offset
};

}  // namespace

Result<std::unique_ptr<Source>> NewKafkaSource(const KafkaOptions& options, const Clock& clock) {
  if (Error error = CheckKafkaOptions(options); !error.ok()) return error;
  return std::unique_ptr<Source>(std::make_unique<KafkaSource>(options, clock));
}

}  // namespace flotilla::copy
