// A client's subscription: a cursor for each partition, of which each has one read on its way or one message ready; and one
// message at a time on its way to the client. Executor only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/client_api.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/data/partition_reads.h"
#include "server/broker/data/read_end.h"
#include "server/broker/data/stream_buffers.h"

namespace flotilla::broker {

class Subscription final : public EventStream, private ReadSink {
 public:
  struct Surroundings {
    raft::Executor& executor;
    const TickClock& time;
    const metadata::MetadataMachine& metadata;
    const LeaderTable& leaders;
    PartitionReads& reads;
    FetchTotals& totals;
    StreamBuffers& buffers;
    StreamOptions options;
  };
  using Synchronise = std::function<void(std::function<void(const Status&)>)>;
  // `on_gone` is told when the object dies; `synchronise` calls back when the metadata is as new as everything that was acknowledged
  // (CallBoard::SyncMetadata). References outlive it.
  Subscription(const Surroundings& around, std::string id, const v1::SubscribeRequest& request, const Caller& caller, SubscribeSink& sink,
               std::function<void()> on_gone, const Synchronise& synchronise);
  // One that follows what it is told, by Read and StopReading: it begins without a partition, and is open until End.
  Subscription(const Surroundings& around, std::string id, std::optional<int64_t> credit, const Caller& caller, SubscribeSink& sink,
               std::function<void()> on_gone);
  ~Subscription() override;

  // Reads the partition from here on, wherever it was read before.
  void Read(const metadata::PartitionKey& key, const v1::TopicRef& topic, Offset from);
  // Nothing more comes of it. Returns where to go on.
  Offset StopReading(const metadata::PartitionKey& key);

  const std::string& id() const { return id_; }
  const std::string& principal() const { return caller_.principal; }
  // All that was ever granted; the total now in force.
  int64_t Grant(int64_t total_bytes);
  void Ready() override;
  void GiveUp(const v1::TopicRef& topic, int32_t partition, const Status& why) override;
  void Tick();
  // Topics may have grown or gone.
  void OnMetadata();
  // The node stops.
  void End(const Status& status);

 private:
  enum class Stage : uint8_t {
    kLocating,  // where to begin is looked up
    kIdle,      // waits for its turn to read
    kReading,
    kReady,  // has a message
    kOver,   // ended, or cannot be read
  };
  struct Cursor {
    metadata::PartitionKey key;
    v1::TopicRef topic;
    partition::StartPosition start;
    int64_t read_since_ms = 0;  // as the client says; 0: it does not
    int64_t since_ms = 0;       // as it is told
    Stage stage = Stage::kLocating;
    uint64_t read = 0;
    Offset offset;  // asked for, looked up
    Offset log_start;
    Offset next;                               // after what was sent or is ready
    std::optional<Offset> last_stable_offset;  // at the start
    ReadEnd end;                               // with until_end
    bool located = false;
    bool behind = true;      // not read to the end: its next read brings a message at once
    bool held_back = false;  // at the last stable offset, below the high watermark: its next read waits
    size_t held = 0;         // for what is being read or ready
    size_t turn_bytes = 0;   // sent since it last waited behind the other cursors
    bool told_caught_up = false;
    bool surely = false;  // the end that was read to is the end; else it is made sure of before it is told
    uint64_t proof = 0;   // a lookup of its end
    FetchedPartition message;
    Leader leader;
  };

  void Begin(const Status& resolved);
  Status Resolve(const v1::SubscribeRequest& request);
  Status Resolve(const v1::SubscribeTopic& wanted);
  Status AddCursors(const std::vector<int32_t>& partitions, const metadata::Topic& topic, const partition::StartPosition& start);
  void Locate(size_t index);
  // Forgets what is on its way of it, and what is ready.
  void Halt(size_t index);
  void OnLocated(size_t index, ReadAnswer answer);
  // Where the log begins, if the answer says that `wanted` was trimmed away and the client asked to go on then.
  std::optional<Offset> StartBehind(Offset wanted, const ReadAnswer& answer) const;
  void StartReads();
  bool MayRead(const Cursor& cursor) const;
  // What the client is not ready for is read again later: others need the memory.
  void PutBack();
  // What this holds, of what is written, ready, and about to be read.
  void Hold(size_t bytes);
  void Drop(size_t bytes);
  void OnMessage(size_t index, ReadAnswer answer);
  // Sets whether the cursor is behind or held back when it is at `next`.
  void NoteBacklog(Cursor* cursor, Offset next, const partition::FetchResult& result) const;
  void NoteLeader(Cursor* cursor, const ReadAnswer& answer);
  void NoteEnd(size_t index);
  void TellCaughtUp(Cursor* cursor);
  void ProveEnds();
  void OnProof(size_t index, const ReadAnswer& answer);
  void Fail(size_t index, const Status& status);
  void SendStarted();
  // Hands over the next event, if the client is ready for one.
  void Pump();
  bool KeepsTurn(Cursor* cursor, size_t sent_bytes) const;
  bool NextEvent(SubscribeEvent* event);
  v1::CaughtUp CaughtUpOf(const Cursor& cursor) const;
  // Of the client, and of its user's quota.
  bool has_credit() const {
    return (!credit_ || sent_bytes_ < *credit_) && (caller_.call_context == nullptr || !caller_.call_context->IsThrottled());
  }

  void OnRead(uint64_t token, ReadAnswer answer) override;

  const Surroundings around_;
  const std::string id_;
  const Caller caller_;
  SubscribeSink& sink_;
  const std::function<void()> on_gone_;
  const bool follows_ = false;
  bool until_end_ = false;
  bool skip_trimmed_ = false;
  bool check_read_time_ = false;
  IsolationLevel isolation_ = IsolationLevel::kReadCommitted;
  size_t min_bytes_ = 1;
  Duration max_wait_{};
  std::optional<int64_t> credit_;
  int64_t sent_bytes_ = 0;

  std::vector<v1::SubscribeTopic> grows_;  // topics of which all partitions were asked for, or the rest
  std::vector<Cursor> cursors_;
  std::map<std::pair<Uuid, uint32_t>, size_t> by_partition_;
  std::deque<v1::SubscribeResponse> events_;  // to be sent before any message
  std::deque<size_t> ready_;                  // cursors with a message, in the order of their coming
  std::deque<size_t> idle_;                   // cursors that wait for their turn
  std::vector<size_t> unproven_;              // cursors at what may be their end; may hold others
  size_t ahead_ = 0;                          // cursors that have, or will at once have, a message
  size_t held_ = 0;                           // of the node's buffers
  size_t held_by_event_ = 0;                  // of these: for the event that is not written yet
  size_t over_ = 0;
  Status first_error_;
  size_t failed_ = 0;
  bool started_ = false;
  raft::Tick start_by_ = 0;
  bool busy_ = false;  // the client has an event that is not written yet
  bool ended_ = false;
  bool resolved_ = false;
  std::shared_ptr<Subscription*> self_ = std::make_shared<Subscription*>(this);  // null when it has died
  raft::Tick handed_at_ = 0;
  raft::Tick quiet_since_ = 0;
};

Status SlowConsumer(Duration stall);

}  // namespace flotilla::broker
