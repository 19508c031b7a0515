// GroupService.Consume: a member of a group on this node, whose client takes records from a stream. To the node that keeps the group it is
// one that reads by itself: this joins, reads and commits for it, with the calls that clients have for that.
//
// So nothing of a stream has to outlive its node: the member comes again through another one, and has the partitions that it had.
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

#include "server/broker/calls/call_board.h"
#include "server/broker/data/subscription.h"
#include "server/broker/groups/offset_resolver.h"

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
  // What reads the partitions: a subscription that follows, with this credit.
  using OpenReader = std::function<std::unique_ptr<Subscription>(std::optional<int64_t> credit, SubscribeSink& sink)>;

  // References outlive it. `on_gone` is told when the object dies.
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
    // Where its reader goes on that does not read at present: because of these, or because it failed.
    std::optional<Offset> stopped_at = {};
    raft::Tick again_at = raft::kNever;
  };
  struct Commit {
    std::vector<v1::GroupOffset> offsets;
    std::optional<v1::Error> refused = {};         // of others, which are not here any more
    std::vector<v1::HeldPartition> released = {};  // once it is answered
  };
  using Answered = std::function<void(const Result<std::string>&)>;

  // A call as a client makes it. `answered` only while this lives.
  void Call(std::string_view method, const google::protobuf::MessageLite& request, Duration wait, Answered answered);

  // --- what the member has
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
  // Where the client is: behind what was handed over of the partition.
  Offset StopReading(const PartitionId& id);
  void Pause(const v1::HeldPartition& partition);
  void Resume(const v1::HeldPartition& partition);
  void Seek(const v1::GroupOffset& position);
  void OnReadFailed(const v1::PartitionError& failed);
  Held* Find(const v1::TopicRef& topic, int32_t partition, int64_t epoch, PartitionId* id);

  // --- commits, one after the other
  void NextCommit();
  // The first one is answered: so is whoever waits for that.
  void Answer(v1::ConsumeCommitted committed);
  void OnCommitted(const Result<std::string>& answer);
  // Takes out what the group refuses. False: nothing of it.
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
  uint64_t join_ = 0;  // the last one: answers to others are of before
  bool joining_ = false;
  raft::Tick join_at_ = raft::kNever;  // after an error
  raft::Tick heard_at_ = 0;            // a message of the client
  std::string last_notices_;

  std::deque<Commit> commits_;
  bool committing_ = false;
  raft::Tick commit_at_ = raft::kNever;  // after an error
  std::function<void()> read_on_;        // of a client that is waited for, because it commits faster than is written
  enum class Leaving : uint8_t { kNo, kClosed, kLeaves, kLeft } leaving_ = Leaving::kNo;

  std::deque<v1::ConsumeResponse> events_;  // to be sent before any records
  std::optional<FetchedPartition> records_;
  bool busy_ = false;          // the client has an event that is not written yet
  bool records_busy_ = false;  // and it is one of the reader's
  raft::Tick handed_at_ = 0;
  bool ended_ = false;
  std::shared_ptr<GroupStream*> self_ = std::make_shared<GroupStream*>(this);  // null when it has died
};

}  // namespace flotilla::broker
