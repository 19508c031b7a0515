// Topics and their partitions. Every answer also teaches the NodePool the partitions' leaders. Event loop thread only.
// A partition's `leader_epoch` never decreases here, although a node's copy of the metadata may lag.
// A replica on a dead node has the state UNREACHABLE.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "client/gateway/cluster/cluster.h"
#include "client/gateway/cluster/lagging_replicas.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::gateway {

using TopicPointer = std::shared_ptr<const v1::TopicMetadata>;

// Whether the topic itself sets this value. A default does not count.
bool HasSetting(const v1::TopicMetadata& topic, const std::string& name, std::string_view value);

class MetadataCache {
 public:
  // `loop` and `cluster` outlive the cache.
  MetadataCache(EventLoop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster), lagging_replicas_(loop, cluster) {}

  LaggingReplicas& lagging_replicas() { return lagging_replicas_; }

  // Asks the cluster, with the caller's grants. No `topics`: all that the caller may see. One missing or denied topic fails the call.
  // `caller` outlives the task.
  Task<client::Result<std::vector<TopicPointer>>> Describe(Caller& caller, std::vector<v1::TopicRef> topics);

  // A topic by name or by id, up to five seconds old. No grants of a client are checked, so do not show the result to one.
  Task<client::Result<TopicPointer>> Find(v1::TopicRef topic, std::stop_token stop);

  // Find, for enforcing a topic's settings. If the gateway's user may not describe the topic, it asks as `caller`, who outlives the task.
  // After a transient error it returns an older answer, so that writes go on.
  Task<client::Result<TopicPointer>> FindSettings(Caller& caller, v1::TopicRef topic);

  // Passes the hints on to the NodePool. That ignores the hints of a topic that it does not know, so one such topic is described first.
  // `hints` outlives the task.
  Task<void> LearnLeaders(const std::vector<v1::LeaderHint>& hints, std::stop_token stop);

  // True if the partition has had no leader for longer than an election takes, counted from the first response that showed none.
  bool IsOffline(const std::string& topic, int32_t partition) const;

  // Call after creating, changing or deleting a topic, with the response's metadata version. Later answers include the change.
  void Invalidate(const std::string& name, int64_t metadata_version);
  // Invalidate also reaches `sibling`, the cache of another loop. It outlives the calls.
  void AddSibling(MetadataCache& sibling) { siblings_.push_back(&sibling); }

 private:
  struct Election {
    int64_t leader_epoch = 0;  // of the last leader
    MonotonicTime deadline;
  };
  struct Entry {
    TopicPointer topic;
    MonotonicTime fresh_until;
    std::map<int32_t, Election> elections;  // of the partitions without a leader
  };

  TopicPointer Cached(const v1::TopicRef& topic) const;
  TopicPointer Store(v1::TopicMetadata topic, int64_t metadata_version);
  void TrackElections(Entry& entry) const;
  void Expire(const std::string& name, int64_t metadata_version);
  void EvictUnused();

  EventLoop& loop_;
  Cluster& cluster_;
  LaggingReplicas lagging_replicas_;
  std::map<std::string, Entry> entries_;      // by name
  std::map<std::string, std::string> names_;  // by topic id
  std::vector<MetadataCache*> siblings_;
  int64_t min_version_ = 0;
  MonotonicTime next_eviction_;
};

}  // namespace flotilla::gateway
