// Reads of one partition, seen through to an answer: wherever its leader is, across elections, until the deadline.
// A fetch by a client with a rack tries a follower in this node's rack first. The leader decides every error.
//
//   uint64_t ticket = reads.Fetch({.partition = key, .start = Offset{7}, .max_wait = 500ms, .deadline = tick}, token, sink);
//   ... sink.OnRead(token, {.status = OK, .result = ...})       // once, never before Fetch returned
//
// Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>

#include "server/broker/data/dispatcher.h"
#include "server/broker/replicas/leader_waits.h"
#include "server/metadata/metadata_machine.h"

namespace flotilla::broker {

struct ReadCall {
  metadata::PartitionKey partition;
  partition::StartPosition start;
  // Of a fetch; not counted while there is no leader.
  size_t min_bytes = 1;
  size_t max_bytes = 0;
  Duration max_wait{};
  int64_t read_since_ms = 0;
  // NO_LEADER at this tick, if none was found. kNever: waits for ever.
  raft::Tick deadline = raft::kNever;
  // NOT_LEADER (with the leader's address) rather than forwarding or waiting.
  bool require_leader = false;
  IsolationLevel isolation = IsolationLevel::kReadCommitted;
};

struct ReadAnswer {
  // Also TOPIC_NOT_FOUND and PARTITION_NOT_FOUND.
  Status status;
  partition::FetchResult result;
  // The node that led, also if a follower served the read; 0: this one.
  NodeId remote;
  Term epoch;
};

class ReadSink {
 public:
  virtual ~ReadSink() = default;
  virtual void OnRead(uint64_t token, ReadAnswer answer) = 0;
};

class PartitionReads final : private AttemptSink, private LeaderWaitSink {
 public:
  struct Surroundings {
    NodeId self;
    raft::Executor& executor;
    const TickClock& time;
    const metadata::MetadataMachine& metadata;
    const LeaderTable& leaders;
    Dispatcher& dispatcher;
    LeaderWaits& waits;
  };
  explicit PartitionReads(const Surroundings& around) : around_(around) {}

  // `caller` is not kept.
  uint64_t Fetch(const ReadCall& call, const Caller& caller, uint64_t token, ReadSink& sink) {
    return Begin(call, false, caller, token, sink);
  }
  // Where `start` is, and both ends.
  uint64_t Locate(const ReadCall& call, const Caller& caller, uint64_t token, ReadSink& sink) {
    return Begin(call, true, caller, token, sink);
  }
  // Not answered any more.
  void Cancel(uint64_t ticket);
  // Whether the read waits for a leader.
  bool Leaderless(uint64_t ticket) const;
  size_t size() const { return rows_.size(); }

 private:
  struct Row {
    ReadCall call;
    bool locate = false;
    Caller caller;
    uint64_t token = 0;
    ReadSink* sink = nullptr;
    uint64_t attempt = 0;  // on its way, or
    uint64_t wait = 0;     // waiting for a leader
    NodeId follower = {};  // of the attempt; 0: it is at the leader
    raft::Tick tried_at = 0;
  };

  uint64_t Begin(const ReadCall& call, bool locate, const Caller& caller, uint64_t token, ReadSink& sink);
  // 0: the leader should serve it.
  NodeId ChooseFollower(const Row& row) const;
  void Try(uint64_t ticket, Row* row, NodeId follower);
  void FallBackToLeader(uint64_t ticket, Row* row, const AttemptAnswer& failed);
  void Finish(uint64_t ticket, ReadAnswer answer);

  void OnAttempt(uint64_t ticket, AttemptAnswer answer) override;
  void OnLeaderAwaited(uint64_t ticket) override;

  const Surroundings around_;
  uint64_t next_ticket_ = 1;
  std::unordered_map<uint64_t, Row> rows_;
  std::map<NodeId, raft::Tick> avoided_until_;  // followers that did not respond
};

// The partition's group as of the image; TOPIC_NOT_FOUND, PARTITION_NOT_FOUND.
Result<GroupId> GroupOf(const metadata::Image& image, const metadata::PartitionKey& key);
// As GroupOf, but also in a deleted topic that can be undeleted.
Result<GroupId> GroupForMarkers(const metadata::Image& image, const metadata::PartitionKey& key);
// NOT_LEADER with topic, partition, leader_node_id, leader_address and leader_epoch; NO_LEADER when there is none.
Status LeaderIsElsewhere(const metadata::Image& image, const metadata::PartitionKey& key, const Leader& leader);

}  // namespace flotilla::broker
