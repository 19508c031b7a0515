#include "client/gateway/cluster/metadata_cache.h"

#include <algorithm>
#include <utility>

namespace flotilla::gateway {
namespace {

constexpr Duration kMetadataMaxAge = std::chrono::seconds(5);
// A stale entry is kept this long for its leader epochs. That is far longer than a node's metadata lags.
constexpr Duration kMetadataRetention = std::chrono::minutes(10);
constexpr int32_t kTopicsPerPage = 1'000;

void KeepNewerEpochs(const v1::TopicMetadata& known, v1::TopicMetadata* topic) {
  if (known.topic().topic().topic_id() != topic->topic().topic().topic_id()) return;
  for (int i = 0; i < std::min(known.partitions_size(), topic->partitions_size()); ++i) {
    topic->mutable_partitions(i)->set_leader_epoch(std::max(known.partitions(i).leader_epoch(), topic->partitions(i).leader_epoch()));
  }
}

}  // namespace

Task<client::Result<std::vector<TopicPointer>>> MetadataCache::Describe(Caller& caller, std::vector<v1::TopicRef> topics) {
  v1::GetMetadataRequest request;
  for (v1::TopicRef& topic : topics) *request.add_topics() = std::move(topic);
  request.set_min_version(min_version_);
  request.set_page_size(kTopicsPerPage);
  std::vector<TopicPointer> found;
  do {
    v1::GetMetadataResponse response;
    const client::Error error = co_await cluster_.Call(caller, request, response);
    if (!error.ok()) co_return error;
    cluster_.nodes().view().Learn(response);
    for (v1::TopicMetadata& topic : *response.mutable_topics()) found.push_back(Store(std::move(topic), response.version()));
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

Task<void> MetadataCache::LearnLeaders(const std::vector<v1::LeaderHint>& hints, std::stop_token stop) {
  const auto is_unknown = [this](const v1::LeaderHint& hint) { return !names_.contains(hint.topic().topic_id()); };
  const auto unknown = std::find_if(hints.begin(), hints.end(), is_unknown);
  if (unknown != hints.end()) {
    const Task<client::Result<TopicPointer>> lookup = Find(unknown->topic(), stop);
    [[maybe_unused]] const client::Result<TopicPointer> found = co_await lookup;  // after a failure the nodes go on forwarding
  }
  for (const v1::LeaderHint& hint : hints) cluster_.nodes().view().Learn(hint);
}

void MetadataCache::Invalidate(const std::string& name, int64_t metadata_version) {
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
  // The call may have been in flight during an Invalidate.
  entry.fresh_until = loop_.Now() + (metadata_version >= min_version_ ? kMetadataMaxAge : Duration::zero());
  return entry.topic;
}

void MetadataCache::EvictUnused() {
  const MonotonicTime now = loop_.Now();
  if (now < next_eviction_) return;
  next_eviction_ = now + kMetadataRetention;
  std::erase_if(entries_, [now](const auto& row) { return row.second.fresh_until + kMetadataRetention < now; });
  std::erase_if(names_, [this](const auto& row) { return !entries_.contains(row.second); });
}

}  // namespace flotilla::gateway
