// Keeps a queue's sources in step with its subscription and the metadata. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/broker/queues/queue_context.h"

namespace flotilla::broker {

// The topics in use that a queue reads for some names and prefixes.
struct MatchedTopics {
  std::set<Uuid> ids;
  std::optional<std::string> missing;  // the first name or prefix without a match
};

// A prefix matches no dead-letter topic, and nothing matches the queue's own.
MatchedTopics MatchQueueTopics(const metadata::Image& image, const std::vector<std::string>& texts, const std::string& dead_letter_topic);

class TopicFollower final : private ReadSink {
 public:
  // Names and prefixes, with the start offsets of their partitions.
  struct Resolved {
    std::vector<std::string> texts;
    std::vector<queues::Source> sources = {};
    Status synced = {};  // why the metadata may be stale
  };
  using Done = std::function<void(Result<Resolved>)>;

  // References outlive this.
  TopicFollower(const MemberContext& member, CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  // Syncs the metadata, and looks up `start` in each partition. Calls `done` once, in a later task. NO_LEADER, LIMIT_EXCEEDED.
  void Resolve(std::vector<std::string> texts, const std::string& dead_letter_topic, const partition::StartPosition& start, Done done);
  // Adds all of `resolved` that is new to the queue, or nothing. The caller starts the write. LIMIT_EXCEEDED.
  static Status Subscribe(const Resolved& resolved, queues::Queue& queue);
  // As QueueDelivery::FollowTopics.
  void Follow(Coordinator& coordinator, queues::Queue& queue);

 private:
  struct Resolution {
    Resolved resolved;
    std::string dead_letter_topic;
    partition::StartPosition start;
    Done done;
    size_t open = 0;
    Status failure = {};
  };
  struct Lookup {
    uint64_t resolution = 0;
    size_t source = 0;
  };

  void Locate(uint64_t number, const Status& synced);
  void OnRead(uint64_t token, ReadAnswer answer) override;
  void Finish(uint64_t number);
  void RemovePurged(GroupId group, const std::string& name, const std::set<Uuid>& topics, const Status& synced);

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  uint64_t next_number_ = 1;
  std::map<uint64_t, Resolution> resolutions_;
  std::map<uint64_t, Lookup> lookups_;
};

}  // namespace flotilla::broker
