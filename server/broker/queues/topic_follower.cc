#include "server/broker/queues/topic_follower.h"

#include <glog/logging.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <variant>

#include "server/broker/coordinators/subscriptions.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"

namespace flotilla::broker {
namespace {

// For a start offset in a partition without a leader. It is shorter than an attempt of the router.
constexpr Duration kStartLookupTimeout = std::chrono::seconds(2);

const metadata::Survival* LastRecoveryOf(const metadata::Image& image, const metadata::Topic& topic, uint32_t partition) {
  const auto* survival = partition < topic.partitions.size() ? image.survivals.Find(topic.partitions[partition]->group) : nullptr;
  return survival == nullptr ? nullptr : survival->get();
}

// Each source starts at offset 0.
std::vector<queues::Source> SourcesOfTopics(const metadata::Image& image, const std::set<Uuid>& topics) {
  std::vector<queues::Source> sources;
  for (const Uuid& id : topics) {
    const metadata::Topic& topic = *image.FindTopic(id);
    for (uint32_t partition = 0; partition < topic.partitions.size(); ++partition) {
      const metadata::Survival* recovery = LastRecoveryOf(image, topic, partition);
      sources.push_back(
          {.key = {.topic = id, .partition = partition}, .recovery = recovery == nullptr ? 0 : recovery->next_life.incarnation});
    }
  }
  return sources;
}

bool IsNewSource(const queues::Queue& queue, const queues::Source& source) {
  return !queue.FindSource(source.key) && !queue.IsPurged(source.key.topic);
}

Status CheckSubscriptionSize(size_t value, size_t limit, const std::string& what) {
  if (value <= limit) return {};
  return OverLimit("topics",
                   "the queue would have " + std::to_string(value) + " " + what + "; the limit is " + std::to_string(limit) +
                       ". Use another queue, or remove topics with `flotilla queue alter`",
                   value, limit);
}

}  // namespace

MatchedTopics MatchQueueTopics(const metadata::Image& image, const std::vector<std::string>& texts, const std::string& dead_letter_topic) {
  MatchedTopics matched;
  for (const std::string& text : texts) {
    bool found = false;
    for (const auto& [name, shape] : ShapesOf(image, std::array{text})) {
      if (name == dead_letter_topic) continue;
      matched.ids.insert(shape.id);
      found = true;
    }
    if (!found && !matched.missing) matched.missing = text;
  }
  return matched;
}

// --- New names and prefixes

void TopicFollower::Resolve(std::vector<std::string> texts, const std::string& dead_letter_topic, const partition::StartPosition& start,
                            Done done) {
  const uint64_t number = next_number_++;
  resolutions_.emplace(
      number,
      Resolution{.resolved = {.texts = std::move(texts)}, .dead_letter_topic = dead_letter_topic, .start = start, .done = std::move(done)});
  // A topic or partition may just have been created through another node.
  member_.board.SyncMetadata(std::bind_front(&TopicFollower::Locate, this, number));
}

void TopicFollower::Locate(uint64_t number, const Status& synced) {
  Resolution& resolution = resolutions_.at(number);
  Resolved& resolved = resolution.resolved;
  resolved.synced = synced;
  resolved.sources = SourcesOfTopics(member_.image(), MatchQueueTopics(member_.image(), resolved.texts, resolution.dead_letter_topic).ids);
  resolution.failure = CheckSubscriptionSize(resolved.sources.size(), queues::limits::kSourcesMax, "partitions");
  if (resolved.sources.empty() || !resolution.failure.ok()) return Finish(number);
  resolution.open = resolved.sources.size();
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + kStartLookupTimeout};
  for (size_t index = 0; index < resolved.sources.size(); ++index) {
    const queues::SourceKey& key = resolved.sources[index].key;
    const uint64_t token = next_number_++;
    lookups_[token] = {.resolution = number, .source = index};
    member_.reads.Locate({.partition = {.topic = key.topic, .partition = key.partition},
                          .start = resolution.start,
                          .deadline = member_.time.In(kStartLookupTimeout)},
                         self, token, *this);
  }
}

void TopicFollower::OnRead(uint64_t token, ReadAnswer answer) {
  const Lookup lookup = lookups_.extract(token).mapped();
  Resolution& resolution = resolutions_.at(lookup.resolution);
  // An unavailable partition need not hold back the others if it is read from the beginning. Its trimmed records then count as lost.
  if (answer.status.ok()) {
    resolution.resolved.sources[lookup.source].next = answer.result.start_offset;
  } else if (!std::holds_alternative<partition::Earliest>(resolution.start)) {
    resolution.failure = Status(Reason::kNoLeader, "the queue's start offset cannot be looked up: " + std::string(answer.status.message()));
  }
  if (--resolution.open == 0) Finish(lookup.resolution);
}

void TopicFollower::Finish(uint64_t number) {
  Resolution resolution = std::move(resolutions_.extract(number).mapped());
  if (!resolution.failure.ok()) return resolution.done(resolution.failure);
  resolution.done(std::move(resolution.resolved));
}

Status TopicFollower::Subscribe(const Resolved& resolved, queues::Queue& queue) {
  std::set<std::string> texts(resolved.texts.begin(), resolved.texts.end());
  texts.insert(queue.subscription().begin(), queue.subscription().end());
  FLOTILLA_RETURN_IF_ERROR(CheckSubscriptionSize(texts.size(), queues::limits::kSubscriptionMax, "topic names and prefixes"));
  std::vector<queues::Source> added = resolved.sources;
  std::erase_if(added, [&queue](const queues::Source& source) { return !IsNewSource(queue, source); });
  FLOTILLA_RETURN_IF_ERROR(CheckSubscriptionSize(queue.sources().size() + added.size(), queues::limits::kSourcesMax, "partitions"));
  for (const queues::Source& source : added) FLOTILLA_RETURN_IF_ERROR(queue.AddSource(source).status());
  for (const std::string& text : resolved.texts) FLOTILLA_RETURN_IF_ERROR(queue.Subscribe(text));
  return {};
}

// --- Changes of the metadata

void TopicFollower::Follow(Coordinator& coordinator, queues::Queue& queue) {
  const metadata::Image& image = member_.image();
  const std::vector<std::string> texts(queue.subscription().begin(), queue.subscription().end());
  for (const queues::Source& source : SourcesOfTopics(image, MatchQueueTopics(image, texts, queue.dead_letter_topic()).ids)) {
    if (!IsNewSource(queue, source)) continue;
    const Status added = queue.AddSource(source).status();
    if (added.ok()) continue;
    LOG(WARNING) << "event=queue_partitions_not_added queue=" << queue.name() << " reason=\"" << added << '"';
    break;
  }
  std::set<Uuid> unknown;
  for (const auto& [id, source] : queue.sources()) {
    if (image.FindTopic(source.key.topic) == nullptr) unknown.insert(source.key.topic);
    const metadata::Topic* topic = image.FindTopic(source.key.log_topic());
    if (topic == nullptr) unknown.insert(source.key.log_topic());
    const metadata::Survival* recovery = topic == nullptr ? nullptr : LastRecoveryOf(image, *topic, source.key.partition);
    if (recovery != nullptr && recovery->next_life.incarnation > source.recovery) {
      queue.FollowRecovery(id, recovery->end, recovery->next_life.incarnation);
    }
  }
  if (coordinator.queues().has_changes()) coordinator.WriteSoon();
  // This node's metadata may be older than that of the previous coordinator.
  if (!unknown.empty()) {
    member_.board.SyncMetadata(std::bind_front(&TopicFollower::RemovePurged, this, coordinator.group(), queue.name(), std::move(unknown)));
  }
}

void TopicFollower::RemovePurged(GroupId group, const std::string& name, const std::set<Uuid>& topics, const Status& synced) {
  Coordinator& coordinator = coordinators_.CoordinatorOf(group);
  queues::Queue* queue = synced.ok() && coordinator.ready() ? coordinator.queues().Find(name) : nullptr;
  if (queue == nullptr) return;
  for (const Uuid& topic : topics) {
    if (member_.image().FindTopic(topic) != nullptr) continue;
    std::vector<queues::SourceId> purged;
    for (const auto& [id, source] : queue->sources()) {
      if (source.key.log_topic() == topic) purged.push_back(id);
    }
    for (const queues::SourceId id : purged) queue->RemoveSource(id);
    if (!queue->counters().contains(topic)) continue;
    queue->RemoveTopic(topic);
    if (member_.image().feature_level() >= feature::kPurgedTopics.level) queue->NotePurged(topic);
  }
  coordinator.WriteSoon();
}

}  // namespace flotilla::broker
