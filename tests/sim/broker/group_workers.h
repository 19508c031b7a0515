// Members of one consumer group that follow proto/flotilla/v1/group.proto, die with uncommitted records, and return with new ids. Some
// poll, others are self-fetching. Their shared state detects what a coordinator must not do: assign a partition to two members at once,
// commit an unprocessed record, move a committed offset back, or skip a record.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>

#include "flotilla/v1/group.pb.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

// The state that all members of one group share.
struct GroupFacts {
  std::map<PartitionName, std::set<int64_t>> handled;
  // When a record was last processed for the first time.
  Time advanced_at = 0;
  struct Observed {
    // The highest committed offset that any member has seen.
    std::map<PartitionName, int64_t> offset;
    // The newest epoch.
    std::map<PartitionName, int64_t> epoch;
  };
  Observed observed;
  // Which member got which epoch.
  std::map<std::pair<PartitionName, int64_t>, std::string> holder;
};

class GroupMember : public Client {
 public:
  GroupMember(World& world, GroupFacts& facts) : Client(world), facts_(facts) {}
  void Start() override { Work(); }
  // Consumes until nothing is left, then leaves.
  void Stop() override;
  std::string Waiting() const override { return missing_; }
  bool CatchingUp() const override;

 protected:
  // A partition of a self-fetching member.
  struct Reading {
    std::string topic;
    int64_t epoch = 0;
    int64_t position = 0;
    int64_t committed = 0;
    bool revoked = false;
    bool at_end = false;
  };

  virtual void Work() = 0;
  virtual void Restart();
  // True: nothing more is to be done with it.
  bool Refused(const char* call, const CallOutcome& outcome);
  void Leave(const std::string& done);
  // Processes a partition's fetched records, and advances the position past them.
  void Handle(const char* how, const std::string& topic, const PartitionName& partition, const flotilla::broker::FetchedPartition& fetched,
              int64_t* position);
  // Why a member describes the group.
  enum class DescribeReason : uint8_t {
    kRoutine,
    kStarving,  // it has long had no partition, and must get one if there are enough
    kLast,      // it has left, and rejoins if the group still has lag
  };
  void DescribeGroup(DescribeReason why);
  // Rule: a partition has one holder in an epoch.
  void NoteHolder(const v1::AssignedPartition& row);
  void NoteHandled(const PartitionName& partition, int64_t offset);

  GroupFacts& facts_;
  std::string member_;
  uint64_t incarnation_ = 0;  // responses to earlier incarnations are ignored
  bool asking_ = false;
  int empty_ = 0;  // consecutive empty responses
  std::string missing_;

 private:
  void CheckOffsets(const v1::GetGroupResponse& group, const std::map<PartitionName, int64_t>& known);
  void CheckBalance(const v1::GetGroupResponse& group);
};

// Polls, processes the records, and commits them with the next poll.
class GroupWorker final : public GroupMember {
 public:
  GroupWorker(World& world, GroupFacts& facts) : GroupMember(world, facts) { Restart(); }

 private:
  void Work() override;
  void Restart() override;
  void Poll();
  void Take(const v1::PollResponse& answer, uint64_t incarnation);
  // Rule: a group gets records in order, with the right content.
  void Handle(const v1::PolledRecord& polled);

  std::string done_;
};

// Gets its assignment from JoinGroup, fetches, and commits.
class GroupReader final : public GroupMember {
 public:
  GroupReader(World& world, GroupFacts& facts) : GroupMember(world, facts) { Restart(); }

 private:
  void Work() override;
  void Restart() override;
  void Join();
  void Take(const v1::JoinGroupResponse& answer, const GroupFacts::Observed& known);
  void Fetch();
  void TakeFetched(const PartitionName& partition, const flotilla::broker::FetchedPartition& fetched);
  void Commit();

  std::map<PartitionName, Reading> reads_;
  bool fetching_ = false;
  bool committing_ = false;
  Time nothing_since_ = 0;  // counted after the faults stop; 0: it has a partition
};

// Takes records from a stream, commits them there, and opens it again through another machine when it breaks.
class GroupStreamer final : public GroupMember, private ConsumeListener {
 public:
  GroupStreamer(World& world, GroupFacts& facts) : GroupMember(world, facts) { Restart(); }

 private:
  void Work() override;
  void Restart() override;
  void Open();
  void Close();
  void TakeRecords(const flotilla::broker::FetchedPartition& fetched);
  void Take(const v1::ConsumeResponse& event);
  // Commits processed records, releases revoked partitions, or sends a heartbeat.
  void SendUpdate();

  Time OnEvent(uint64_t stream, flotilla::broker::ConsumeEvent event) override;
  void OnEnd(uint64_t stream, const std::optional<v1::Error>& error) override;
  void OnBroken(uint64_t stream) override;

  std::map<PartitionName, Reading> reads_;
  uint64_t stream_ = 0;
  Time sent_at_ = 0;
  Time quiet_since_ = 0;
  bool leaving_ = false;
};

}  // namespace flotilla::sim::broker
