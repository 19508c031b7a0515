// Which node keeps which consumer group, and the groups that this one keeps.
//
// A group's name hashes to a partition of the topic system/coordinators, and the node that leads that partition keeps the group. The topic
// is made with the first call that needs it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/broker/groups/coordinator.h"

namespace flotilla::broker {

using TopicTexts = google::protobuf::RepeatedPtrField<std::string>;

// What a member asks for, as far as this node knows.
struct SubscriptionMatch {
  // The first text that no topic fits; nothing: each fits one.
  std::optional<std::string> missing;
  // No topic fits any of them, and there may never be one: `missing` is a whole name.
  bool nothing_there = false;
};

class CoordinatorRegistry {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // The groups of this partition are not here any more.
    virtual void OnDropped(GroupId group, const Status& why) = 0;
    // Members of the group may have to call again.
    virtual void OnGroupChanged(GroupId group, const std::string& name) = 0;
  };

  CoordinatorRegistry(const MemberContext& member, Random random, Listener& listener)
      : member_(member), random_(random), listener_(listener) {}

  // COORDINATORS_MISSING: the cluster's feature level is too low.
  Status Supported() const;
  // Calls `then` with OK if the cluster is at this feature level, else with UNSUPPORTED, which names `what` needs it. Perhaps at once.
  void WhenLevel(uint32_t level, const std::string& what, std::function<void(const Status&)> then) const;
  // The topic; null: not made yet, as far as this node knows.
  const metadata::Topic* topic() const;
  // The Raft group that serves the consumer group, or one of the partitions; TOPIC_NOT_FOUND.
  Result<GroupId> GroupFor(std::string_view name) const;
  Result<GroupId> GroupFor(uint32_t partition) const;
  // The first part of the path hashes as the name of a group does.
  Result<GroupId> GroupForPath(std::string_view path) const;

  // Before the first keeper is made.
  void set_slack(const locks::Slack& slack) { slack_ = slack; }
  // Of a partition of the topic; there for good.
  Coordinator& CoordinatorOf(GroupId group);
  // Those that are current.
  std::vector<Coordinator*> Ready() const;

  SubscriptionMatch MatchSubscription(const TopicTexts& topics) const;
  // The group follows what the caller asks for, with what its members do. LIMIT_EXCEEDED.
  Status FollowSubscription(const TopicTexts& topics, groups::Group* group, groups::Now now) const;
  // When a call that wants to wait so long has to be answered.
  raft::Tick WaitUntil(uint64_t call, Duration wait) const;
  // Whoever waits for the group looks at it again.
  void NoteChange(GroupId group, const std::string& name) { listener_.OnGroupChanged(group, name); }

  void Tick();

 private:
  // Sessions of locks end in time only if a new leader reads them without being asked.
  void LoadLedPartitions();
  void FollowTopics(GroupId group, Coordinator& coordinator);
  // Forgets topics that are gone, once that is sure: this node may know less than the groups.
  void ForgetTopics(Coordinator& coordinator);

  const MemberContext member_;
  Random random_;
  Listener& listener_;
  locks::Slack slack_;
  std::map<GroupId, std::unique_ptr<Coordinator>> coordinators_;
  raft::Tick check_at_ = 0;
  raft::Tick sweep_at_ = 0;
  LogIndex seen_;  // version of the metadata that groups have followed
};

// The topics of this image that somebody who asked for `wanted` means.
template <typename Subscriptions>
groups::TopicShapes ShapesOf(const metadata::Image& image, const Subscriptions& wanted) {
  groups::TopicShapes shapes;
  const std::string space(metadata::kDefaultNamespace);
  for (const std::string& text : wanted) {
    const bool many = !text.empty() && text.back() == '*';
    const std::string begin = many ? text.substr(0, text.size() - 1) : text;
    image.topic_names.ForEachFrom({space, begin}, [&](const metadata::TopicName& name, const Uuid& id) {
      if (name.topic_namespace != space || !groups::MatchesTopic(text, name.name)) return false;
      shapes[name.name] = {.id = id, .partitions = static_cast<uint32_t>(image.FindTopic(id)->partitions.size())};
      return many;
    });
  }
  return shapes;
}

}  // namespace flotilla::broker
