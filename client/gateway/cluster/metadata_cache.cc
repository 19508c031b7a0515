#include "client/gateway/cluster/metadata_cache.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

namespace flotilla::gateway {
namespace {

constexpr Duration kMetadataMaxAge = std::chrono::seconds(5);
// A stale entry is kept this long for its leader epochs. That is far longer than a node's metadata lags.
constexpr Duration kMetadataRetention = std::chrono::minutes(10);
constexpr int32_t kTopicsPerPage = 1'000;
// An election takes one to two seconds, and twice that after a split vote.
constexpr Duration kElectionTimeMax = std::chrono::seconds(5);

void KeepNewerEpochs(const v1::TopicMetadata& known, v1::TopicMetadata* topic) {
  if (known.topic().topic().topic_id() != topic->topic().topic().topic_id()) return;
  for (int i = 0; i < std::min(known.partitions_size(), topic->partitions_size()); ++i) {
    topic->mutable_partitions(i)->set_leader_epoch(std::max(known.partitions(i).leader_epoch(), topic->partitions(i).leader_epoch()));
  }
}

void MarkUnreachableReplicas(const std::set<int32_t>& dead_nodes, v1::TopicMetadata* topic) {
  for (v1::Partition& partition : *topic->mutable_partitions()) {
    for (v1::Replica& replica : *partition.mutable_replicas()) {
      if (dead_nodes.contains(replica.node_id())) replica.set_state(v1::REPLICA_STATE_UNREACHABLE);
    }
  }
}

}  // namespace

bool HasSetting(const v1::TopicMetadata& topic, const std::string& name, std::string_view value) {
  const auto setting = topic.topic().config().find(name);
  return setting != topic.topic().config().end() && setting->second == value;
}

Task<client::Result<std::vector<TopicPointer>>> MetadataCache::Describe(Caller& caller, std::vector<v1::TopicRef> topics) {
  v1::GetMetadataRequest request;
  for (v1::TopicRef& topic : topics) *request.add_topics() = std::move(topic);
  request.set_min_version(min_version_);
  request.set_page_size(kTopicsPerPage);
  std::vector<TopicPointer> found;
  std::set<int32_t> dead_nodes;  // only the first page lists the nodes
  do {
    v1::GetMetadataResponse response;
    const client::Error error = co_await cluster_.Call(caller, request, response);
    if (!error.ok()) co_return error;
    cluster_.nodes().view().Learn(response);
    cluster_.nodes().racks().Learn(response);
    for (const v1::Node& node : response.nodes()) {
      if (node.state() == v1::NODE_STATE_DEAD) dead_nodes.insert(node.node_id());
    }
    for (v1::TopicMetadata& topic : *response.mutable_topics()) {
      MarkUnreachableReplicas(dead_nodes, &topic);
      found.push_back(Store(std::move(topic), response.version()));
    }
    request.set_page_token(response.next_page_token());
  } while (!request.page_token().empty());
  EvictUnused();
  co_return std::move(found);
}

Task<client::Result<TopicPointer>> MetadataCache::Find(v1::TopicRef topic, std::stop_token stop) {
  TopicPointer cached = Cached(topic);
  if (cached != nullptr) co_return std::move(cached);
  Caller caller = Caller::Gateway(stop);
  const std::vector<v1::TopicRef> topics(1, topic);
  const client::Result<std::vector<TopicPointer>> found = co_await Describe(caller, topics);
  if (!found.ok()) co_return found.error();
  if (!found->empty()) co_return found->front();
  co_return client::Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever, "the topic does not exist");
}

Task<client::Result<TopicPointer>> MetadataCache::FindSettings(Caller& caller, v1::TopicRef topic) {
  const std::stop_token stop = caller.stop;
  client::Result<TopicPointer> cached = co_await Find(topic, stop);
  if (!cached.ok() && cached.error().retry() != client::Retry::kNever) {
    if (const auto stale = entries_.find(topic.name()); stale != entries_.end()) co_return stale->second.topic;
  }
  if (cached.error().code() != client::ErrorCode::kPermissionDenied) co_return std::move(cached);
  const std::vector<v1::TopicRef> topics(1, topic);
  const client::Result<std::vector<TopicPointer>> described = co_await Describe(caller, topics);
  if (described.ok() && !described->empty()) co_return described->front();
  co_return described.ok() ? cached.error() : described.error();
}

Task<void> MetadataCache::LearnLeaders(const std::vector<v1::LeaderHint>& hints, std::stop_token stop) {
  const auto is_unknown = [this](const v1::LeaderHint& hint) { return !names_.contains(hint.topic().topic_id()); };
  const auto unknown = std::find_if(hints.begin(), hints.end(), is_unknown);
  if (unknown != hints.end()) {
    const Task<client::Result<TopicPointer>> lookup = Find(unknown->topic(), stop);
    [[maybe_unused]] const client::Result<TopicPointer> found = co_await lookup;  // after a failure the nodes go on forwarding
  }
  for (const v1::LeaderHint& hint : hints) cluster_.nodes().view().Learn(hint);
}

bool MetadataCache::IsOffline(const std::string& topic, int32_t partition) const {
  const auto entry = entries_.find(topic);
  if (entry == entries_.end()) return false;
  const auto election = entry->second.elections.find(partition);
  return election != entry->second.elections.end() && loop_.Now() >= election->second.deadline;
}

void MetadataCache::Invalidate(const std::string& name, int64_t metadata_version) {
  Expire(name, metadata_version);
  for (MetadataCache* sibling : siblings_) sibling->loop_.Post(std::bind_front(&MetadataCache::Expire, sibling, name, metadata_version));
}

void MetadataCache::Expire(const std::string& name, int64_t metadata_version) {
  min_version_ = std::max(min_version_, metadata_version);
  if (const auto entry = entries_.find(name); entry != entries_.end()) entry->second.fresh_until = loop_.Now();
}

TopicPointer MetadataCache::Cached(const v1::TopicRef& topic) const {
  const auto name = names_.find(topic.topic_id());
  const auto entry = entries_.find(name != names_.end() ? name->second : topic.name());
  if (entry == entries_.end() || loop_.Now() >= entry->second.fresh_until) return nullptr;
  const bool same_topic = topic.topic_id().empty() || topic.topic_id() == entry->second.topic->topic().topic().topic_id();
  return same_topic ? entry->second.topic : nullptr;
}

TopicPointer MetadataCache::Store(v1::TopicMetadata topic, int64_t metadata_version) {
  Entry& entry = entries_[topic.topic().topic().name()];
  if (entry.topic != nullptr) {
    KeepNewerEpochs(*entry.topic, &topic);
    names_.erase(entry.topic->topic().topic().topic_id());
  }
  names_[topic.topic().topic().topic_id()] = topic.topic().topic().name();
  entry.topic = std::make_shared<const v1::TopicMetadata>(std::move(topic));
  TrackElections(entry);
  // The call may have been in flight during an Invalidate.
  entry.fresh_until = loop_.Now() + (metadata_version >= min_version_ ? kMetadataMaxAge : Duration::zero());
  return entry.topic;
}

// A new epoch means that the partition had a leader in between, even if no response showed it.
void MetadataCache::TrackElections(Entry& entry) const {
  std::map<int32_t, Election> elections;
  for (const v1::Partition& partition : entry.topic->partitions()) {
    if (partition.leader_node_id() != 0) continue;
    const auto known = entry.elections.find(partition.partition());
    const bool continues = known != entry.elections.end() && known->second.leader_epoch == partition.leader_epoch();
    elections[partition.partition()] = continues ? known->second : Election{partition.leader_epoch(), loop_.Now() + kElectionTimeMax};
  }
  entry.elections = std::move(elections);
}

void MetadataCache::EvictUnused() {
  const MonotonicTime now = loop_.Now();
  if (now < next_eviction_) return;
  next_eviction_ = now + kMetadataRetention;
  std::erase_if(entries_, [now](const auto& row) { return row.second.fresh_until + kMetadataRetention < now; });
  std::erase_if(names_, [this](const auto& row) { return !entries_.contains(row.second); });
}

}  // namespace flotilla::gateway
