// The implementation of Consumer, also used by GroupConsumer: one subscription per node that serves some of the partitions. gRPC's threads
// fill a queue that Next drains; a subscription is read only while the queue has free space. One mutex guards all state.
#pragma once

#include <compare>
#include <condition_variable>
#include <deque>
#include <limits>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/cpp/consumer.h"
#include "flotilla/v1/consume.pb.h"

namespace flotilla::client {

struct TopicPartition {
  std::string topic;
  int32_t partition = 0;
  auto operator<=>(const TopicPartition&) const = default;
};

v1::StartPosition PositionOf(const StartAt& start);

class ConsumerCore : public std::enable_shared_from_this<ConsumerCore> {
 public:
  // Reads partitions of `options.topic` and ends when all of them have ended. Without a topic: reads the partitions given to Add, and never
  // ends. `rack` replaces the client's, unless it is empty.
  ConsumerCore(Client& client, ConsumerOptions options, const std::string& rack = {});

  Result<ConsumerEvent> Next(Duration wait);
  // Waits until Next has something, or Interrupt was called.
  void Wait(MonotonicTime until);
  void Interrupt();
  void Stop();
  std::vector<std::pair<int32_t, int64_t>> Positions() const;

  // --- Dynamic assignment. Each of these calls discards the partition's prefetched records.
  struct Source {
    std::string topic_id;  // empty: whatever has the name
    StartAt start;
    int64_t records_max = std::numeric_limits<int64_t>::max();  // that Next returns at a time
  };
  void Add(const TopicPartition& partition, const Source& source);
  void Remove(const TopicPartition& partition);
  void Seek(const TopicPartition& partition, int64_t offset);
  // A resumed partition continues after the last record that Next returned.
  void Pause(const TopicPartition& partition, bool paused);
  bool Has(const TopicPartition& partition) const;
  // With until_end: Next has returned all records of the partition.
  bool HasEnded(const TopicPartition& partition) const;
  void LimitRecords(const TopicPartition& partition, int64_t records_max);

 private:
  class Subscription;
  struct Partition {
    Source source;
    int64_t received = -1;      // the next offset to fetch; -1: from the start position
    int64_t returned = -1;      // after what Next has returned; -1: not known
    int64_t end = -1;           // with until_end: where it was when the consumer was opened
    int64_t read_since_ms = 0;  // as the broker reported it
    bool finished = false;
    bool at_end = false;  // finished by until_end, not by an error
    bool paused = false;
    std::shared_ptr<Subscription> from;
  };

  // --- with the mutex
  void Subscribe(MonotonicTime now);
  v1::SubscribeRequest RequestFor(const std::vector<TopicPartition>& partitions) const;
  void Take(const std::shared_ptr<Subscription>& from, const v1::SubscribeResponse& event);
  void TakeRecords(const std::shared_ptr<Subscription>& from, Result<FetchedMessage> message);
  void Finish(const TopicPartition& partition);
  void Push(ConsumerEvent event);
  void PutBack(std::optional<FetchedMessage> message);
  ConsumerEvent Pop();
  void Drop(const TopicPartition& partition);
  void Leave(const std::shared_ptr<Subscription>& subscription);
  bool AllFinished() const;
  void LookForPartitions(MonotonicTime now);
  // Leaves the subscriptions that a node in the rack can serve by now.
  void ReturnToRack(MonotonicTime now);
  std::set<std::string> TopicsOf(const std::shared_ptr<Subscription>& subscription) const;
  bool FinishTopic(const Error& error);

  // --- without it
  void Prepare(ConsumerEvent* event);
  // Resumes the subscriptions that waited for free space in the queue.
  void ReadOn();

  // --- from streams
  void OnMessage(const std::shared_ptr<Subscription>& from, const Bytes& message);
  void OnEnd(const std::shared_ptr<Subscription>& from, const Error& error);

  Client& client_;
  const ConsumerOptions options_;
  const std::string rack_;

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable arrived_;
  std::map<TopicPartition, Partition> partitions_;
  std::vector<std::shared_ptr<Subscription>> subscriptions_;
  std::deque<ConsumerEvent> queue_;
  size_t queued_bytes_ = 0;
  std::vector<std::shared_ptr<Subscription>> stalled_;  // wait for room in the queue
  Backoff backoff_;
  MonotonicTime retry_at_;
  std::optional<MonotonicTime> failing_since_;
  MonotonicTime look_at_;
  MonotonicTime return_at_;
  bool to_subscribe_ = false;  // some partition may be read by no subscription
  bool interrupted_ = false;
  Error last_error_;
  Error final_error_;
  bool stopped_ = false;
};

}  // namespace flotilla::client
