#include "server/broker/calls/topic_calls.h"

#include <algorithm>
#include <cstdio>
#include <limits>
#include <map>
#include <utility>

#include "server/broker/calls/group_view.h"
#include "server/broker/calls/preview.h"
#include "server/broker/limits.h"
#include "server/broker/messages/copy_info.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/errors/refusal.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/tiered_topics.h"
#include "server/metadata/transactional_topics.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// An answer that waits for leaders leaves so long before the deadline, with what there is.
constexpr Duration kAnswerMargin = std::chrono::milliseconds(500);
// A page of topics ends when their CopyInfo takes this much, so that any stub can receive it.
constexpr size_t kPageCopyInfoBytes = flotilla::limits::kMiB;

v1::ConfigSource SourceOf(metadata::ConfigSource source) {
  switch (source) {
    case metadata::ConfigSource::kDefault: return v1::CONFIG_SOURCE_DEFAULT;
    case metadata::ConfigSource::kCluster: return v1::CONFIG_SOURCE_CLUSTER;
    case metadata::ConfigSource::kTopic: return v1::CONFIG_SOURCE_TOPIC;
  }
  return v1::CONFIG_SOURCE_UNSPECIFIED;
}

v1::ConfigType TypeOf(metadata::ConfigType type) {
  switch (type) {
    case metadata::ConfigType::kInteger: return v1::CONFIG_TYPE_INTEGER;
    case metadata::ConfigType::kBoolean: return v1::CONFIG_TYPE_BOOLEAN;
    case metadata::ConfigType::kChoice: return v1::CONFIG_TYPE_CHOICE;
    case metadata::ConfigType::kTopicList:
    case metadata::ConfigType::kRackList: return v1::CONFIG_TYPE_STRING;
  }
  return v1::CONFIG_TYPE_UNSPECIFIED;
}

void AddEntry(const metadata::ConfigKey& key, const std::string& name, const metadata::Setting& setting,
              google::protobuf::RepeatedPtrField<v1::ConfigEntry>* entries) {
  v1::ConfigEntry& entry = *entries->Add();
  entry.set_name(name);
  entry.set_value(setting.value);
  entry.set_source(SourceOf(setting.source));
  entry.set_default_value(std::string(key.default_value));
  entry.set_type(TypeOf(key.type));
  entry.set_range(key.Range());
  entry.set_documentation(std::string(key.doc));
}

void AddKafkaEntries(const metadata::Topic& topic, google::protobuf::RepeatedPtrField<v1::ConfigEntry>* entries) {
  for (const auto& [name, value] : topic.configs) {
    if (!metadata::IsKafkaConfig(name)) continue;
    v1::ConfigEntry& entry = *entries->Add();
    entry.set_name(name);
    entry.set_value(value);
    entry.set_source(v1::CONFIG_SOURCE_TOPIC);
    entry.set_type(v1::CONFIG_TYPE_STRING);
    entry.set_documentation("A Kafka topic config that has no equivalent here. It is stored and returned, without effect.");
    entry.set_without_effect(true);
  }
}

// All entries of a topic, or (null) of the cluster.
void AddEntries(const metadata::Image& image, const metadata::Topic* topic, google::protobuf::RepeatedPtrField<v1::ConfigEntry>* entries) {
  for (const metadata::ConfigKey& key : metadata::ConfigKeys()) {
    const std::string name(key.name);
    const bool of_topic = key.scope == metadata::ConfigScope::kTopic;
    if (topic != nullptr) {
      if (of_topic) AddEntry(key, name, EffectiveSetting(image, *topic, name), entries);
      continue;
    }
    if (!key.InCluster()) continue;
    const std::string cluster_name = of_topic ? "topic." + name : name;
    AddEntry(key, cluster_name, EffectiveSetting(image, cluster_name), entries);
  }
  if (topic != nullptr) AddKafkaEntries(*topic, entries);
  std::sort(entries->begin(), entries->end(), [](const v1::ConfigEntry& a, const v1::ConfigEntry& b) { return a.name() < b.name(); });
}

// The metadata after an accepted change; with validate_only, as it would be.
template <typename Change>
Result<metadata::Shared<metadata::Image>> ImageForAnswer(const Change& change, const MemberContext& member) {
  if (!change.tag.validate_only) return member.metadata.image();
  return ImageAfter(change, member);
}

// The entries are those of `after`. The version is the current one also with validate_only: it is the expected_version of the real change.
template <typename Response>
Result<Response> ConfigOf(const v1::ConfigResource& resource, const metadata::Image& image, const metadata::Image& after) {
  const metadata::Topic* topic = nullptr;
  if (resource.has_topic()) {
    FLOTILLA_ASSIGN_OR_RETURN(topic, FindTopic(resource.topic(), image));
  }
  Response response;
  AddEntries(after, topic == nullptr ? nullptr : after.FindTopic(topic->id), response.mutable_entries());
  response.set_version(static_cast<int64_t>(topic == nullptr ? image.cluster_config_version : topic->config_version));
  return response;
}

const metadata::Topic* FindListedTopic(const v1::Topic& listed, const metadata::Image& image) {
  return image.FindTopic(*Uuid::FromText(listed.topic().topic_id()));
}

v1::TopicStats SumTopicStats(const v1::Topic& listed, const metadata::Image& image, const GroupDescriptions::Found& found) {
  v1::TopicStats stats;
  stats.set_partitions_unknown(listed.partition_count());
  const metadata::Topic* topic = FindListedTopic(listed, image);
  if (topic == nullptr) return stats;  // deleted while its leaders were asked
  for (const auto& partition : topic->partitions) {
    const auto at = found.find(partition->group);
    if (at == found.end()) continue;
    const internal::v1::GroupDescription& leader = at->second;
    stats.set_partitions_unknown(stats.partitions_unknown() - 1);
    stats.set_size_bytes(stats.size_bytes() + static_cast<int64_t>(leader.log_bytes()));
    stats.set_tiered_bytes(stats.tiered_bytes() + leader.tier().stored_bytes());
    stats.set_log_start_offset_sum(stats.log_start_offset_sum() + static_cast<int64_t>(leader.log_start_offset()));
    stats.set_high_watermark_sum(stats.high_watermark_sum() + static_cast<int64_t>(leader.high_watermark()));
    stats.set_appended_bytes(stats.appended_bytes() + static_cast<int64_t>(leader.appended_bytes()));
    stats.set_fetched_bytes(stats.fetched_bytes() + static_cast<int64_t>(leader.fetched_bytes()));
    stats.set_leader_epoch_sum(stats.leader_epoch_sum() + static_cast<int64_t>(leader.term()));
    if (UnderReplicated(leader, WantedReplicas({.topic = topic, .partition = partition.get()}, image))) {
      stats.set_partitions_under_replicated(stats.partitions_under_replicated() + 1);
    }
  }
  return stats;
}

}  // namespace

TopicCalls::TopicCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions)
    : member_(member), decisions_(decisions), descriptions_(descriptions) {
  member_.board.Register(this, &TopicCalls::Create, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::Delete, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::Undelete, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::AddPartitions, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::SetMode, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::SetReplicationFactor, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::UpdateConfig, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &TopicCalls::Get, {.look = Look::kMonotonic});
  member_.board.Register(this, &TopicCalls::List, {.look = Look::kMonotonic});
  member_.board.Register(this, &TopicCalls::GetConfig, {.look = Look::kMonotonic});
}

// --- Changes

Reply<v1::CreateTopicResponse> TopicCalls::Create(PendingCall call, const v1::CreateTopicRequest& request) {
  if (!request.topic().topic_id().empty()) return InvalidField("topic.topic_id", "is given by the cluster; leave it out");
  metadata::CreateTopic create{.topic = {.topic_namespace = request.topic().topic_namespace(), .name = request.topic().name(), .id = {}},
                               .tag = TagOf(request)};
  if (request.has_partition_count()) create.partition_count = request.partition_count();
  if (request.has_replication_factor()) create.replication_factor = request.replication_factor();
  create.configs.insert(request.config().begin(), request.config().end());
  if (request.has_copy()) {
    FLOTILLA_ASSIGN_OR_RETURN(create.copy, EncodeCopyInfo(request.copy()));
  }
  if (!request.validate_only()) return Grow<v1::CreateTopicResponse>(call, create);
  // Only the controller knows whether the nodes can use their object store.
  return decisions_.Serve(call, create, [this, create](const metadata::Answer&) { return Preview<v1::CreateTopicResponse>(create, {}); });
}

Reply<v1::AddPartitionsResponse> TopicCalls::AddPartitions(PendingCall call, const v1::AddPartitionsRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector selector, SelectorOf(request.topic()));
  metadata::AddPartitions add{.topic = selector, .partition_count = request.partition_count(), .tag = TagOf(request)};
  if (request.has_expected_partition_count()) add.expected_partition_count = request.expected_partition_count();
  if (!request.validate_only()) return Grow<v1::AddPartitionsResponse>(call, add);
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Topic* topic, metadata::SelectTopic(selector, member_.image()));
  return Preview<v1::AddPartitionsResponse>(add, topic->id);
}

Reply<v1::SetTopicModeResponse> TopicCalls::SetMode(PendingCall call, const v1::SetTopicModeRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector selector, SelectorOf(request.topic()));
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicMode mode, TopicModeOf(request.mode()));
  metadata::SetTopicMode change{.topic = selector, .mode = mode, .expected_version = request.expected_version(), .tag = TagOf(request)};
  if (request.has_copy()) {
    FLOTILLA_ASSIGN_OR_RETURN(change.copy, EncodeCopyInfo(request.copy()));
  }
  return decisions_.Serve(call, change, [this, change](const metadata::Answer& answer) -> Result<v1::SetTopicModeResponse> {
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageForAnswer(change, member_));
    return Described<v1::SetTopicModeResponse>(*after, answer.outcome.topic);
  });
}

Reply<v1::SetReplicationFactorResponse> TopicCalls::SetReplicationFactor(PendingCall call, const v1::SetReplicationFactorRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector selector, SelectorOf(request.topic()));
  const metadata::SetReplicationFactor change{.topic = selector, .replication_factor = request.replication_factor(), .tag = TagOf(request)};
  if (request.validate_only()) {
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::PartitionChoice choice, metadata::SelectPartition(selector, 0, member_.image()));
    return Preview<v1::SetReplicationFactorResponse>(change, choice.topic->id);
  }
  return decisions_.Serve(call, change, [this](const metadata::Answer& answer) {
    return Described<v1::SetReplicationFactorResponse>(member_.image(), answer.outcome.topic);
  });
}

template <typename Response>
Result<Response> TopicCalls::Preview(const metadata::Request& request, const Uuid& topic) const {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageAfter(request, member_));
  Result<Response> response = Described<Response>(*after, topic.nil() ? PreviewId() : topic);
  if (topic.nil()) response->mutable_topic()->mutable_topic()->clear_topic_id();
  return response;
}

template <typename Response>
Result<Response> TopicCalls::Described(const metadata::Image& image, const Uuid& id) const {
  const metadata::Topic* topic = image.FindTopic(id);
  if (topic == nullptr) return Refuse(Refusal::kTopicNotFound, "the topic was deleted right after it was changed");
  Response response;
  *response.mutable_topic() = DescribeTopic(*topic, member_.leaders);
  return response;
}

template <typename Response>
Reply<Response> TopicCalls::Grow(PendingCall call, const metadata::Request& change) {
  decisions_.Submit(change, [this, call](const metadata::Answer& answer) {
    if (!answer.status.ok()) return call.Fail(answer.status);
    const Growing growing{.topic = answer.outcome.topic,
                          .until = call.deadline() - std::min(call.deadline(), member_.time.Ticks(kAnswerMargin)),
                          .respond = std::bind_front(&TopicCalls::RespondGrown<Response>, this, call, answer)};
    if (!RespondIfGrown(growing)) growing_.push_back(growing);
  });
  return kDeferred;
}

template <typename Response>
void TopicCalls::RespondGrown(PendingCall call, const metadata::Answer& answer) const {
  const Result<Response> response = Described<Response>(member_.image(), answer.outcome.topic);
  response.ok() ? call.RespondAfter(answer.version, *response) : call.Fail(response.status());
}

bool TopicCalls::RespondIfGrown(const Growing& growing) const {
  const metadata::Topic* topic = member_.image().FindTopic(growing.topic);
  const auto is_led = [this](const auto& partition) { return member_.leaders.Of(partition->group).node.value() != 0; };
  if (topic != nullptr && !std::ranges::all_of(topic->partitions, is_led) && growing.until > member_.time.now()) return false;
  growing.respond();
  return true;
}

void TopicCalls::OnLeader(GroupId group) {
  const metadata::PartitionKey* key = member_.image().groups.Find(group);
  if (key == nullptr) return;
  growing_.remove_if([&](const Growing& growing) { return growing.topic == key->topic && RespondIfGrown(growing); });
}

void TopicCalls::Tick() {
  growing_.remove_if([this](const Growing& growing) { return growing.until <= member_.time.now() && RespondIfGrown(growing); });
}

Reply<v1::DeleteTopicResponse> TopicCalls::Delete(PendingCall call, const v1::DeleteTopicRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector selector, SelectorOf(request.topic()));
  v1::DeleteTopicResponse response;
  const Result<const metadata::Topic*> selected = metadata::SelectTopic(selector, member_.image());
  const metadata::Topic* topic = selected.ok() ? *selected : request.now() ? metadata::FindSoftDeleted(selector, member_.image()) : nullptr;
  if (topic != nullptr) {
    *response.mutable_topic() = DescribeTopic(*topic, member_.leaders);
    response.mutable_topic()->set_state(v1::TOPIC_STATE_DELETING);
  }
  const metadata::DeleteTopic deletion{.topic = selector, .tag = TagOf(request), .now = request.now()};
  return decisions_.Serve(call, deletion,
                          [this, deletion, response](const metadata::Answer& answer) mutable -> Result<v1::DeleteTopicResponse> {
                            FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageForAnswer(deletion, member_));
                            // Its records are kept for a while.
                            const metadata::Topic* kept = after->FindTopic(answer.outcome.topic);
                            if (kept != nullptr && kept->shelved) *response.mutable_topic() = DescribeTopic(*kept, member_.leaders);
                            return response;
                          });
}

Reply<v1::UndeleteTopicResponse> TopicCalls::Undelete(PendingCall call, const v1::UndeleteTopicRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector selector, SelectorOf(request.topic()));
  const metadata::UndeleteTopic undelete{.topic = selector, .new_name = request.new_name(), .tag = TagOf(request)};
  if (request.validate_only()) {
    const metadata::Topic* topic = metadata::FindSoftDeleted(selector, member_.image());
    return Preview<v1::UndeleteTopicResponse>(undelete, topic == nullptr ? selector.id : topic->id);
  }
  return decisions_.Serve(call, undelete, [this](const metadata::Answer& answer) {
    return Described<v1::UndeleteTopicResponse>(member_.image(), answer.outcome.topic);
  });
}

Reply<v1::UpdateConfigResponse> TopicCalls::UpdateConfig(PendingCall call, const v1::UpdateConfigRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::optional<metadata::TopicSelector> resource, ResourceOf(request.resource()));
  metadata::ChangeConfig change{.topic = resource, .tag = TagOf(request)};
  change.set.insert(request.set_values().begin(), request.set_values().end());
  change.reset.assign(request.unset_names().begin(), request.unset_names().end());
  if (request.has_expected_version()) change.expected_version = request.expected_version();
  std::vector<std::string> consequences;
  if (const Result<const metadata::Topic*> topic = FindTopic(request.resource().topic(), member_.image()); topic.ok()) {
    consequences = metadata::CleanupConsequences(change.set, change.reset, **topic, member_.image());
    for (std::string& sentence : metadata::TransactionsConsequences(change.set, **topic)) consequences.push_back(std::move(sentence));
    const metadata::Topic after = metadata::WithSettings(**topic, change.set, change.reset);
    for (std::string& sentence : metadata::TieringConsequences(**topic, after, member_.image()))
      consequences.push_back(std::move(sentence));
  }
  return decisions_.Serve(
      call, change,
      [this, change, resource = request.resource(), consequences](const metadata::Answer& /*answer*/) -> Result<v1::UpdateConfigResponse> {
        FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageForAnswer(change, member_));
        Result<v1::UpdateConfigResponse> response = ConfigOf<v1::UpdateConfigResponse>(resource, member_.image(), *after);
        if (response.ok()) response->mutable_consequences()->Add(consequences.begin(), consequences.end());
        return response;
      });
}

Result<std::optional<metadata::TopicSelector>> TopicCalls::ResourceOf(const v1::ConfigResource& resource) const {
  switch (resource.resource_case()) {
    case v1::ConfigResource::kTopic: {
      const Result<metadata::TopicSelector> selector = SelectorOf(resource.topic());
      if (!selector.ok()) return selector.status();
      return std::optional(*selector);
    }
    case v1::ConfigResource::kCluster:
      if (resource.cluster()) return std::optional<metadata::TopicSelector>();
      break;
    case v1::ConfigResource::RESOURCE_NOT_SET: break;
  }
  return InvalidField("resource", "names neither a topic nor the cluster; set resource.topic, or resource.cluster to true");
}

// --- Looks

Reply<v1::GetTopicResponse> TopicCalls::Get(PendingCall /*call*/, const v1::GetTopicRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Topic* topic, FindTopic(request.topic(), member_.image()));
  return Described<v1::GetTopicResponse>(member_.image(), topic->id);
}

Reply<v1::ListTopicsResponse> TopicCalls::List(PendingCall call, const v1::ListTopicsRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckNamespace(request.topic_namespace()));
  if (request.deleted()) return ListDeleted(call, request, page);
  v1::ListTopicsResponse response;
  const metadata::Image& image = member_.image();
  const std::string& prefix = request.name_prefix();
  const metadata::TopicName from{std::string(metadata::kDefaultNamespace), std::max(page.after, prefix)};
  size_t copy_bytes = 0;
  image.topic_names.ForEachFrom(from, [&](const metadata::TopicName& name, const Uuid& topic) {
    if (name.topic_namespace != metadata::kDefaultNamespace || name.name.compare(0, prefix.size(), prefix) != 0) return false;
    if (name.name <= page.after || !security::Sees(image, call.principal(), *image.FindTopic(topic))) return true;
    if (static_cast<size_t>(response.topics_size()) == page.size || copy_bytes >= kPageCopyInfoBytes) {
      response.set_next_page_token(TokenAfter(response.topics().rbegin()->topic().name()));
      return false;
    }
    *response.add_topics() = DescribeTopic(*image.FindTopic(topic), member_.leaders);
    copy_bytes += metadata::ModeStateOf(*image.FindTopic(topic)).copy.size();
    return true;
  });
  if (!request.with_stats()) return response;
  std::vector<GroupId> groups;
  for (const v1::Topic& listed : response.topics()) {
    for (const auto& partition : FindListedTopic(listed, member_.image())->partitions) groups.push_back(partition->group);
  }
  descriptions_.Ask(groups, [this, call, listing = std::move(response)](const GroupDescriptions::Found& found) mutable {
    for (const v1::Topic& listed : listing.topics()) *listing.add_stats() = SumTopicStats(listed, member_.image(), found);
    call.RespondWith(listing);
  });
  return kDeferred;
}

// The one that was deleted last comes first.
v1::ListTopicsResponse TopicCalls::ListDeleted(PendingCall call, const v1::ListTopicsRequest& request, const Page& page) {
  std::map<std::string, const metadata::Topic*> topics;  // by what pages go by
  for (const metadata::Topic* topic : metadata::SoftDeletedTopics(member_.image())) {
    if (!topic->shelved->name.starts_with(request.name_prefix())) continue;
    if (!security::Sees(member_.image(), call.principal(), *topic)) continue;
    char age[24];
    std::snprintf(age, sizeof age, "%020lld", static_cast<long long>(std::numeric_limits<int64_t>::max() - topic->shelved->at_ms));
    topics.emplace(age + topic->name, topic);
  }
  v1::ListTopicsResponse response;
  std::string last;
  size_t copy_bytes = 0;
  for (auto at = topics.upper_bound(page.after); at != topics.end(); ++at) {
    if (static_cast<size_t>(response.topics_size()) == page.size || copy_bytes >= kPageCopyInfoBytes) {
      response.set_next_page_token(TokenAfter(last));
      break;
    }
    *response.add_topics() = DescribeTopic(*at->second, member_.leaders);
    copy_bytes += metadata::ModeStateOf(*at->second).copy.size();
    last = at->first;
  }
  return response;
}

Reply<v1::GetConfigResponse> TopicCalls::GetConfig(PendingCall /*call*/, const v1::GetConfigRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(ResourceOf(request.resource()).status());
  return ConfigOf<v1::GetConfigResponse>(request.resource(), member_.image(), member_.image());
}

}  // namespace flotilla::broker
