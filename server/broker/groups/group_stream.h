// GroupService.Consume: a group member on this node that streams records to its client. To the coordinator it is a self-fetching member. It
// joins, fetches and commits for the client, with the public calls.
//
// So no state of a stream must outlive its node. The member reconnects through another node and keeps its assignment.
// Executor only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/data/subscription.h"
#include "server/broker/groups/offset_resolver.h"
#include "server/broker/routing/call_board.h"

namespace flotilla::broker {

class GroupStream final : public ConsumeStream, private SubscribeSink {
 public:
  struct Surroundings {
    raft::Executor& executor;
    const TickClock& time;
    const metadata::MetadataMachine& metadata;
    CallBoard& board;
    StreamOptions options;
  };
  // Opens the subscription that reads the partitions, with this credit.
  using OpenReader = std::function<std::unique_ptr<Subscription>(std::optional<int64_t> credit, SubscribeSink& sink)>;

  // References must outlive the stream. The destructor calls `on_gone`.
  GroupStream(const Surroundings& around, const v1::ConsumeRequest& first, const Caller& caller, ConsumeSink& sink,
              const OpenReader& open_reader, std::function<void()> on_gone);
  ~GroupStream() override;

  void Hear(const v1::ConsumeRequest& request, std::function<void()> read_on) override;
  void HearNoMore() override;
  void Ready() override;
  void GiveUp(const v1::TopicRef& topic, int32_t partition, const Status& why) override;
  void Tick();

 private:
  using PartitionId = groups::PartitionId;
  struct Held {
    v1::AssignedPartition row;
    bool revoked = false;
    bool paused = false;
    // Where reading resumes. Set while the partition is revoked or paused, or after a read failed.
    std::optional<Offset> stopped_at = {};
    raft::Tick again_at = raft::kNever;
  };
  struct Commit {
    std::vector<v1::GroupOffset> offsets;
    std::optional<v1::Error> refused = {};         // the error for offsets that were removed from this commit
    std::vector<v1::HeldPartition> released = {};  // released once the commit is answered
  };
  using Answered = std::function<void(const Result<std::string>&)>;

  // Makes a call as the client. `answered` is called only while the stream is open.
  void Call(const google::protobuf::Message& request, Duration wait, Answered answered);

  // --- assignment
  void Join();
  void OnJoined(const Result<std::string>& answer);
  void Take(const v1::JoinGroupResponse& answer);
  void Assign(const PartitionId& id, const v1::AssignedPartition& row);
  void Revoke(const PartitionId& id, Held* held);
  void Lose(const PartitionId& id);
  void Release(const std::vector<v1::HeldPartition>& partitions);
  void SendNotices(const PollNotices& notices);

  // --- reading
  void Read(const PartitionId& id, Offset from);
  // Returns the client's position: the offset after the last record delivered to it.
  Offset StopReading(const PartitionId& id);
  void Pause(const v1::HeldPartition& partition);
  void Resume(const v1::HeldPartition& partition);
  void Seek(const v1::GroupOffset& position);
  void OnReadFailed(const v1::PartitionError& failed);
  Held* Find(const v1::TopicRef& topic, int32_t partition, int64_t epoch, PartitionId* id);

  // --- commits, one after the other
  void NextCommit();
  // Completes the first commit: reports it to the client, and releases the partitions that waited for it.
  void Answer(v1::ConsumeCommitted committed);
  void OnCommitted(const Result<std::string>& answer);
  // Removes the offsets that the coordinator refused. False: the error is not about single offsets.
  bool TakeOutRefused(const v1::Error& error, Commit* commit) const;
  void Leave();

  // --- to the client
  void Send(v1::ConsumeResponse event);
  void Pump();
  void End(const Status& status);
  void OnEvent(SubscribeEvent event) override;
  void OnEnd(const Status& status) override { End(status); }

  const Surroundings around_;
  const v1::ConsumeStart start_;
  const Duration session_;
  const Caller caller_;
  ConsumeSink& sink_;
  const std::function<void()> on_gone_;
  std::unique_ptr<Subscription> reader_;

  std::map<PartitionId, Held> partitions_;
  uint64_t join_ = 0;  // the latest JoinGroup; answers to earlier ones are stale
  bool joining_ = false;
  raft::Tick join_at_ = raft::kNever;  // after an error
  raft::Tick heard_at_ = 0;            // of the client's last message
  std::string last_notices_;

  std::deque<Commit> commits_;
  bool committing_ = false;
  raft::Tick commit_at_ = raft::kNever;  // after an error
  std::function<void()> read_on_;        // set under backpressure: the client commits faster than we write
  enum class Leaving : uint8_t { kNo, kClosed, kLeaves, kLeft } leaving_ = Leaving::kNo;

  std::deque<v1::ConsumeResponse> events_;  // to be sent before any records
  std::optional<FetchedPartition> records_;
  bool busy_ = false;          // an event is being written to the client
  bool records_busy_ = false;  // and that event came from the reader
  raft::Tick handed_at_ = 0;
  bool ended_ = false;
  std::shared_ptr<GroupStream*> self_ = std::make_shared<GroupStream*>(this);  // points to null after destruction
};

}  // namespace flotilla::broker
