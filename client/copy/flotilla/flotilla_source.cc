#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/clusters.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/flotilla/flotilla_queues.h"
#include "client/copy/flotilla/flotilla_reader.h"
#include "client/copy/holes.h"
#include "client/copy/patterns.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::copy {
namespace {

// A node that lags may have returned old inherited values.
constexpr Duration kSourceSettingsMaxAge = std::chrono::seconds(30);

class FlotillaSource final : public Source {
 public:
  explicit FlotillaSource(client::Client& client) : client_(client) {}

  v1::CopyOriginKind kind() const override { return v1::COPY_ORIGIN_KIND_FLOTILLA; }

  Result<std::string> ClusterId() override {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::GetServerInfoResponse info, ReadServerInfo(client_));
    return info.cluster_id();
  }

  Result<std::vector<SourceTopic>> ListTopics(const std::vector<std::string>& patterns) override {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<v1::Topic> listed, ListMatchingTopics(client_, patterns));
    if (!listed.empty()) ExpireSettings();
    std::vector<SourceTopic> topics;
    for (const v1::Topic& topic : listed) {
      Result<Settings> settings = EffectiveSettings(topic);
      if (settings.error().reason() == client::reasons::kTopicNotFound) continue;  // deleted meanwhile
      if (!settings.ok()) return settings.error().Prefixed("the settings of topic " + topic.topic().name());
      topics.push_back({.key = KeyOf(topic),
                        .partition_count = topic.partition_count(),
                        .replication_factor = topic.replication_factor(),
                        .config = *std::move(settings),
                        .holes = {topic.copy().holes().begin(), topic.copy().holes().end()}});
      if (IsUnfinishedRestore(topic)) topics.back().pending_holes.push_back(UnknownLoss(-1));
      for (const auto& [name, value] : topics.back().config) {
        if (!topic.config().contains(name)) topics.back().inherited_config.push_back(name);
      }
    }
    return topics;
  }

  Error ConfirmDeleted(const std::string& topic) override {
    const Error error = ReadTopic(client_, topic).error();
    return error.reason() == client::reasons::kTopicNotFound ? Error() : error;
  }

  Error CheckMayDescribeGroup(const std::string& group) override { return OffsetsOfGroup(group, {}).error(); }
  Error CheckMayDescribeQueue(const std::string& queue) override { return QueueHasWorkers(client_, queue).error(); }

  Result<std::vector<PartitionOffsets>> ListOffsets(const SourceTopic& topic) override {
    return ListPartitionOffsets(client_, topic.key, topic.partition_count, topic.skipped_partitions);
  }

  Result<std::vector<int64_t>> OffsetsAtTime(const SourceTopic& topic, int64_t timestamp_ms) override {
    std::vector<int64_t> offsets;
    while (std::ssize(offsets) < topic.partition_count) {
      const Error error = client_.WithRetries([&] { return FindNextOffsetsAtTime(topic, timestamp_ms, &offsets); });
      if (!error.ok()) return error;
    }
    return offsets;
  }

  Result<std::vector<int64_t>> ReadSince(const SourceTopic& topic) override {
    const auto cleanup = topic.config.find("cleanup");
    if (cleanup == topic.config.end() || cleanup->second == "delete")
      return std::vector<int64_t>(static_cast<size_t>(topic.partition_count));
    std::vector<int64_t> times;
    while (std::ssize(times) < topic.partition_count) {
      const int32_t end = EndOfPartitionRun(static_cast<int32_t>(times.size()), topic.partition_count, topic.skipped_partitions);
      if (end == std::ssize(times)) {
        times.push_back(0);
        continue;
      }
      if (Error error = client_.WithRetries([&] { return ReadNextSinceTimes(topic, end, &times); }); !error.ok()) return error;
    }
    return times;
  }

  Result<GroupOffsets> ListGroupOffsets(const std::vector<std::string>& group_patterns, const std::vector<TopicKey>& topics) override {
    GroupOffsets groups;
    if (topics.empty()) return groups;
    std::map<std::string, std::string> topic_ids;
    for (const TopicKey& topic : topics) topic_ids[topic.name] = topic.id;
    v1::ListGroupsRequest request;
    request.set_page_size(kItemsPerRequestMax);
    do {
      v1::ListGroupsResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error;
      for (const v1::GroupSummary& group : response.groups()) {
        if (!MatchesAny(group_patterns, group.group())) continue;
        Result<std::vector<CommittedOffset>> offsets = OffsetsOfGroup(group.group(), topic_ids);
        if (!offsets.ok()) return offsets.error().Prefixed("the offsets of group " + group.group());
        if (!offsets->empty()) groups[group.group()] = *std::move(offsets);
      }
      request.set_page_token(response.next_page_token());
    } while (!request.page_token().empty());
    return groups;
  }

  Result<QueueStates> ExportQueues(const std::vector<std::string>& queue_patterns, const std::vector<TopicKey>& topics) override {
    return ExportMatchingQueues(client_, queue_patterns, topics);
  }

  Result<AccessExport> ExportAccess(const std::string& known_fingerprint) override {
    AccessExport access;
    if (Error error = client_.WithRetries([&] { return ExportAllPages(known_fingerprint, &access); }); !error.ok()) return error;
    v1::GetAuthResponse auth;
    if (Error error = client_.Call(v1::GetAuthRequest(), &auth); !error.ok()) return error;
    access.certificate_rules.assign(auth.settings().certificate_rules().begin(), auth.settings().certificate_rules().end());
    access.administrators.assign(auth.administrators().begin(), auth.administrators().end());
    return access;
  }

  Error VisitKeys(const std::function<Error(const v1::KeyValue&)>& visit) override {
    v1::ListRootsRequest request;
    do {
      v1::ListRootsResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error;
      for (const std::string& root : response.roots()) {
        if (root == kMirrorRoot) continue;
        if (Error error = VisitKeysOfRoot(root, visit); !error.ok()) return error;
      }
      request.set_page_token(response.next_page_token());
    } while (!request.page_token().empty());
    return {};
  }

  std::unique_ptr<Reader> NewReader() override { return NewFlotillaReader(client_); }

 private:
  using Settings = std::map<std::string, std::string>;

  // A user who may not read the cluster's settings sees their changes when the cache expires.
  void ExpireSettings() {
    v1::GetConfigRequest request;
    request.mutable_resource()->set_cluster(true);
    v1::GetConfigResponse response;
    if (may_read_cluster_settings_) {
      may_read_cluster_settings_ = client_.Call(request, &response).code() != client::ErrorCode::kPermissionDenied;
    }
    const MonotonicTime now = client_.clock().Now();
    if (std::exchange(cluster_settings_version_, response.version()) == response.version() && now < settings_expire_at_) return;
    effective_settings_.clear();
    settings_expire_at_ = now + kSourceSettingsMaxAge;
  }

  Result<Settings> EffectiveSettings(const v1::Topic& topic) {
    Settings own;
    for (const auto& entry : topic.config()) own[entry.first] = entry.second;
    if (const auto cached = effective_settings_.find(own); cached != effective_settings_.end()) return cached->second;
    v1::GetConfigRequest request;
    *request.mutable_resource()->mutable_topic() = topic.topic();
    v1::GetConfigResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    Settings effective;
    for (const v1::ConfigEntry& entry : response.entries()) {
      if (IsTieringConfig(entry.name()) && entry.source() == v1::CONFIG_SOURCE_DEFAULT) continue;
      if (entry.name() == kLeaderRacksConfig) continue;
      if (entry.name() != kDeadLettersOfConfig || !entry.value().empty()) effective[entry.name()] = entry.value();
    }
    if (response.version() == topic.config_version()) effective_settings_[own] = effective;
    return effective;
  }

  Error FindNextOffsetsAtTime(const SourceTopic& topic, int64_t timestamp_ms, std::vector<int64_t>* offsets) {
    v1::ListOffsetsRequest request;
    const auto first = static_cast<int32_t>(offsets->size());
    for (int32_t number = first, end = EndOfPartitionRun(first, topic.partition_count, {}); number < end; ++number) {
      v1::ListOffsetsItem& item = *request.add_items();
      *item.mutable_topic() = TopicRefOf(topic.key);
      item.set_partition(number);
      item.mutable_position()->set_timestamp_ms(timestamp_ms);
    }
    v1::ListOffsetsResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    if (response.results_size() != request.items_size()) return MalformedResponseError(PathOf<v1::ListOffsetsRequest>());
    for (const v1::ListOffsetsResult& result : response.results()) {
      if (result.has_error()) return PartitionItemError(topic.key, static_cast<int32_t>(offsets->size()), result.error());
      offsets->push_back(result.offsets().offset());
    }
    return {};
  }

  // Appends the times of the partitions up to `end`.
  Error ReadNextSinceTimes(const SourceTopic& topic, int32_t end, std::vector<int64_t>* times) {
    v1::FetchRequest request;
    request.set_max_wait_ms(0);
    request.set_receive_bytes_max(client::ReceiveBytesMax(client_.options().connection));
    const auto first = static_cast<int32_t>(times->size());
    for (int32_t number = first; number < end; ++number) {
      v1::FetchPartition& partition = *request.add_partitions();
      *partition.mutable_topic() = TopicRefOf(topic.key);
      partition.set_partition(number);
      partition.mutable_start()->set_point(v1::START_POINT_LATEST);
    }
    v1::FetchResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    if (response.partitions_size() != request.partitions_size()) return MalformedResponseError(PathOf<v1::FetchRequest>());
    for (const v1::FetchedPartition& partition : response.partitions()) {
      if (partition.has_error()) return PartitionItemError(topic.key, partition.partition(), partition.error());
      times->push_back(std::max<int64_t>(partition.read_since_ms(), 1));
    }
    return {};
  }

  Result<std::vector<CommittedOffset>> OffsetsOfGroup(const std::string& group, const std::map<std::string, std::string>& topic_ids) {
    v1::GetOffsetsRequest request;
    request.set_group(group);
    v1::GetOffsetsResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    std::vector<CommittedOffset> offsets;
    for (const v1::GroupOffset& offset : response.offsets()) {
      const auto topic = topic_ids.find(offset.topic().name());
      if (topic == topic_ids.end() || (!topic->second.empty() && topic->second != offset.topic().topic_id())) continue;
      offsets.push_back({.topic = topic->first, .partition = offset.partition(), .offset = offset.offset(), .metadata = offset.metadata()});
    }
    return offsets;
  }

  Error ExportAllPages(const std::string& known_fingerprint, AccessExport* access) {
    *access = {};
    v1::ExportAccessRequest request;
    request.set_page_size(kItemsPerRequestMax);
    request.set_known_fingerprint(known_fingerprint);
    do {
      v1::ExportAccessResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error;
      if (!access->fingerprint.empty() && access->fingerprint != response.fingerprint()) {
        return Error(client::ErrorCode::kAborted, "VERSION_MISMATCH", client::Retry::kSafe, "users or grants changed during their export");
      }
      access->fingerprint = response.fingerprint();
      access->subjects.insert(access->subjects.end(), response.subjects().begin(), response.subjects().end());
      request.set_page_token(response.next_page_token());
    } while (!request.page_token().empty());
    return {};
  }

  Error VisitKeysOfRoot(const std::string& root, const std::function<Error(const v1::KeyValue&)>& visit) {
    v1::RangeRequest request;
    request.set_prefix(root);
    do {
      v1::RangeResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error.Prefixed(root);
      for (const v1::KeyValue& entry : response.entries()) {
        if (!entry.owner().empty()) continue;  // ephemeral
        if (Error error = visit(entry); !error.ok()) return error;
      }
      request.set_page_token(response.next_page_token());
    } while (!request.page_token().empty());
    return {};
  }

  client::Client& client_;
  // By a topic's own settings, which with the cluster's determine the effective ones. So a mirror's round makes no call per topic.
  std::map<Settings, Settings> effective_settings_;
  int64_t cluster_settings_version_ = 0;
  bool may_read_cluster_settings_ = true;
  MonotonicTime settings_expire_at_ = {};
};

}  // namespace

std::unique_ptr<Source> NewFlotillaSource(client::Client& client) { return std::make_unique<FlotillaSource>(client); }

}  // namespace flotilla::copy
