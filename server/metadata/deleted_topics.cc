#include "server/metadata/deleted_topics.h"

#include <algorithm>

#include "server/errors/refusal.h"
#include "server/metadata/request_memory.h"
#include "server/metadata/tiered_topics.h"

namespace flotilla::metadata {
namespace {

// Long enough to delete a purged topic's files and measure the disks again.
constexpr Duration kBetweenPurges = std::chrono::seconds(10);

bool HasReplicaOn(const Topic& topic, const std::set<NodeId>& nodes) {
  return std::any_of(topic.partitions.begin(), topic.partitions.end(), [&nodes](const Shared<Partition>& partition) {
    const std::vector<ReplicaId> replicas = partition->Existing();
    return std::any_of(replicas.begin(), replicas.end(), [&nodes](const ReplicaId& replica) { return nodes.contains(replica.node); });
  });
}

Status NothingToUndelete(const TopicSelector& selector) {
  return Refuse(Refusal::kTopicNotFound,
                "no topic " + Describe(selector) +
                    " was deleted, or its grace period is over; `flotilla topic list --deleted` shows the topics that can be undeleted")
      .With("topic", selector.name)
      .With("topic_id", selector.id.nil() ? "" : selector.id.ToString());
}

Result<Decision> Undelete(const UndeleteTopic& request, const Image& image) {
  const TopicSelector& selector = request.topic;
  if (selector.name.empty() && selector.id.nil()) return WrongField("topic", "no topic is specified; give its name, its id, or both");
  const Topic* topic = FindSoftDeleted(selector, image);
  if (topic == nullptr) {
    // The topic is already undeleted.
    const Topic* in_use = selector.id.nil() ? nullptr : image.FindTopic(selector.id);
    const std::string& name = request.new_name.empty() ? selector.name : request.new_name;
    const bool is_it = in_use != nullptr && in_use->topic_namespace == kDefaultNamespace && (name.empty() || in_use->name == name);
    if (!is_it) return NothingToUndelete(selector);
    return Decision{.records = {}, .outcome = {.topic = in_use->id, .config_version = in_use->config_version, .repeated = true}};
  }
  const std::string name = request.new_name.empty() ? topic->shelved->name : request.new_name;
  FLOTILLA_RETURN_IF_ERROR(CheckTopicName(name));
  if (const Topic* other = image.FindTopic(kDefaultNamespace, name)) {
    return Refuse(Refusal::kTopicExists, "another topic is called " + Quoted(name) +
                                             " by now; give this one a new name: `flotilla topic undelete " + topic->shelved->name +
                                             " --as NEW`")
        .With("topic", name)
        .With("topic_id", other->id.ToString());
  }
  Decision decision{.records = {}, .outcome = {.topic = topic->id, .config_version = topic->config_version}};
  Record out;
  out.mutable_topic_unshelved()->set_topic_id(std::string(topic->id.bytes()));
  out.mutable_topic_unshelved()->set_name(name);
  decision.records.push_back(std::move(out));
  return decision;
}

}  // namespace

std::vector<const Topic*> SoftDeletedTopics(const Image& image) {
  std::vector<const Topic*> topics;
  image.topic_names.ForEachFrom({std::string(kDeletedNamespace), ""}, [&](const TopicName& name, const Uuid& id) {
    if (name.topic_namespace != kDeletedNamespace) return false;
    topics.push_back(image.FindTopic(id));
    return true;
  });
  return topics;
}

const Topic* FindSoftDeleted(const TopicSelector& selector, const Image& image) {
  const Topic* found = nullptr;
  for (const Topic* topic : SoftDeletedTopics(image)) {
    if (!selector.id.nil() && topic->id != selector.id) continue;
    // In the namespace of deleted topics, a topic's name is its id.
    const bool named = selector.name.empty() || selector.name == topic->shelved->name || selector.name == topic->name;
    if (named && (found == nullptr || topic->shelved->at_ms > found->shelved->at_ms)) found = topic;
  }
  return found;
}

Result<Decision> DecideUndeletion(const UndeleteTopic& request, const Image& image, const Context& context) {
  Fingerprint fingerprint("undelete_topic");
  fingerprint.Add(request.topic.name).Add(request.topic.id.bytes()).Add(request.new_name);
  return DecideOnce({request.tag, fingerprint.value()}, image, context, [&] { return Undelete(request, image); });
}

std::vector<Uuid> PurgeScheduler::Due(const View& view) {
  std::vector<Uuid> due;
  const Topic* oldest = nullptr;
  std::map<Uuid, MonotonicTime> seen;
  for (const Topic* topic : SoftDeletedTopics(view.image)) {
    const auto known = seen_.find(topic->id);
    const MonotonicTime since = seen.emplace(topic->id, known == seen_.end() ? view.now : known->second).first->second;
    const Shelved& shelved = *topic->shelved;
    const bool over = view.clock_is_sure ? view.wall_ms >= shelved.until_ms
                                         : (view.now - since) / std::chrono::milliseconds(1) >= shelved.until_ms - shelved.at_ms;
    if (over) {
      due.push_back(topic->id);
    } else if (!IsTiered(*topic) && HasReplicaOn(*topic, view.nearly_full) &&
               (oldest == nullptr || shelved.at_ms < oldest->shelved->at_ms)) {
      oldest = topic;
    }
  }
  seen_ = std::move(seen);
  if (!due.empty() || oldest == nullptr || view.now < next_early_purge_at_) return due;
  next_early_purge_at_ = view.now + kBetweenPurges;
  return {oldest->id};
}

Record PurgeOf(const Uuid& topic) {
  Record out;
  out.mutable_topic_deleted()->set_topic_id(std::string(topic.bytes()));
  return out;
}

}  // namespace flotilla::metadata
