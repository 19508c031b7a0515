// Combines the batches of concurrent requests into shared Produce calls. Event loop thread only.
//
// There is no linger: a batch is sent at once, unless its leader already has kProduceCallsInFlightMax calls. Each batch is an item of its
// own, so a batch that the nodes refuse fails no other request. The calls belong to the queue, so no client's disconnect cancels them.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

struct ProduceCounters {
  uint64_t calls = 0;
  uint64_t batches = 0;
};

// For one topic and one identity.
class ProduceQueue : public std::enable_shared_from_this<ProduceQueue> {
 public:
  // The references outlive the queue. Keyless records start at `first_partition`, modulo the partition count.
  ProduceQueue(const Services& services, TaskGroup& tasks, ProduceCounters& counters, Caller caller, std::string topic,
               uint32_t first_partition);

  // The topic's metadata, a few seconds old at most. Concurrent callers share one call.
  Task<client::Result<TopicPointer>> Metadata(std::stop_token stop, MonotonicTime deadline);
  void InvalidateMetadata() { metadata_ = nullptr; }
  bool has_usable_metadata() const;
  // Round-robin over the partitions that have a leader.
  int32_t NextKeylessPartition(const v1::TopicMetadata& topic);

  // Appends a serialized RecordSet, and returns its base offset. Retries only errors after which nothing was appended.
  Task<client::Result<int64_t>> Produce(int32_t partition, Bytes records, std::stop_token stop, MonotonicTime deadline);

 private:
  struct Batch;
  using Batches = std::vector<std::shared_ptr<Batch>>;
  // The batches for one leader.
  struct Lane {
    std::deque<std::shared_ptr<Batch>> waiting;
    size_t calls_in_flight = 0;
  };

  void RefreshMetadataAfter(Duration age);
  // The tasks of the queue keep it alive through `self`.
  Task<void> Describe(std::shared_ptr<ProduceQueue> self);
  Task<void> DrainLane(std::shared_ptr<ProduceQueue> self, std::string address);
  Task<client::Result<int64_t>> Attempt(int32_t partition, Bytes records, std::stop_token stop, MonotonicTime deadline);
  static Batches TakeBatches(Lane& lane);
  Task<void> Call(const std::string& address, const Batches& batches);

  const Services& services_;
  TaskGroup& tasks_;
  ProduceCounters& counters_;
  Caller caller_;
  const std::string topic_;
  uint32_t keyless_partition_;
  // By the leader's address.
  std::map<std::string, Lane> lanes_;

  TopicPointer metadata_;
  client::Error metadata_error_;
  MonotonicTime described_at_;
  bool describing_ = false;
  Condition described_;
};

class ProduceQueues {
 public:
  // `services` outlives the queues.
  explicit ProduceQueues(const Services& services) : services_(services), tasks_(services.loop) {}

  // Requests share a queue only if user, credential and IP address are equal, because the nodes authorize and audit a call as a whole.
  std::shared_ptr<ProduceQueue> For(const Caller& caller, const std::string& topic);
  // Cancels the calls in flight, and waits for them. Call it after the last request has ended.
  Task<void> Drain();
  const ProduceCounters& counters() const { return counters_; }

 private:
  // User, credential, IP address, topic.
  using Key = std::tuple<std::string, std::string, std::string, std::string>;

  const Services& services_;
  std::stop_source stop_;
  TaskGroup tasks_;
  ProduceCounters counters_;
  std::map<Key, std::shared_ptr<ProduceQueue>> queues_;
  uint32_t queues_created_ = 0;
  MonotonicTime next_eviction_;
};

}  // namespace flotilla::gateway::web
