// GroupService.Poll on the node that keeps the group: a turn of the coordinator's, then reads of the partitions that the member has,
// wherever they are led, until there is something or its wait is over.
//
//   polls.Begin(id, request);          // of the board; answered there
//
// While a poll waits it ends, empty, as soon as its member should call again: a newer call of it came, or partitions are to change hands.
// Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/groups/backlogs.h"
#include "server/broker/groups/offset_resolver.h"
#include "server/broker/groups/polled_records.h"

namespace flotilla::broker {

class Polls final {
 public:
  // `workers`: where batches are decompressed.
  Polls(const MemberContext& member, raft::Executor& workers, CoordinatorRegistry& coordinators, OffsetResolver& resolver);

  void Begin(uint64_t id, const v1::PollRequest& request);

  // The group is at other places than it was: its members call again.
  void EndAllOf(const std::string& group);
  void OnDropped(GroupId group, const Status& why);
  void OnGroupChanged(GroupId group, const std::string& name);
  void Tick();
  size_t size() const { return polls_.size(); }

 private:
  enum class Stage : uint8_t {
    kResolvingOffsets,  // looks up where the group begins
    kReading,
    kWaiting,  // without anything to read
    kEnding,   // its answer is being made, or waits for what it rests on
  };
  struct Poll {
    v1::PollRequest request;
    Caller caller;
    GroupId coordinator;
    Stage stage = Stage::kResolvingOffsets;
    groups::PollGrant grant;
    v1::PollResponse response;  // without token and records
    std::string records;        // as fields of the response
    raft::Tick until = 0;
    std::vector<PollRead> reads;  // in the order in which the answer is filled
    // Not empty: only these are being fetched, and all others too unless they have answered by `narrow_until`.
    std::vector<PollRead> narrow;
    raft::Tick narrow_until = 0;
    uint64_t fetch = 0;  // its ticket
  };
  struct Composed;

  void Serve(uint64_t id, const v1::PollRequest& request, bool synced);
  groups::PollCall CallOf(uint64_t id, const v1::PollRequest& request, const groups::PollToken& done) const;
  void ResolveOffsets(uint64_t id, const Poll& poll);
  void Read(uint64_t id);
  std::vector<PollRead> ReadsOf(Poll* poll, const groups::Group& group);
  void Fetch(uint64_t id, const std::vector<PollRead>& reads, Duration wait);
  void FetchAll(uint64_t id);
  void OnFetched(uint64_t id, Result<FetchAnswer> answer);
  // The group's place is not in the log (any more).
  void ResetOutOfRange(Poll* poll, groups::Group* group, const FetchedPartition& fetched);
  void SkipCompactedGap(const Poll& poll, groups::Group* group, const FetchedPartition& fetched);
  // In a topic that keeps keys: keeps since when the group reads, and tells when that was too long.
  void FollowReadTime(Poll* poll, groups::Group* group, const FetchedPartition& fetched);
  void Compose(uint64_t id, FetchAnswer answer);
  void OnComposed(uint64_t id, const Composed& composed);
  // Says what there is, once everything it rests on is committed.
  void End(uint64_t id);
  void Answer(uint64_t id);
  void Fail(uint64_t id, const Status& status);
  // Fails the pending polls whose caller has lost a permission.
  void Reauthorize();
  void EndOthersOf(uint64_t id, const Poll& poll);
  groups::Group* GroupOf(const Poll& poll);
  v1::PollNotice& Notice(Poll* poll, v1::PollNoticeKind kind, const groups::PartitionId& partition);
  void ReportNotReceivable(Poll* poll, const groups::PartitionId& partition, const PolledRecords::TooLarge& record);

  const MemberContext member_;
  raft::Executor& workers_;
  CoordinatorRegistry& coordinators_;
  OffsetResolver& resolver_;
  FetchTotals totals_;
  Fetches fetches_;
  uint64_t next_fetch_ = 1;
  Backlogs backlogs_;
  raft::Tick clear_backlogs_at_ = 0;
  std::map<uint64_t, Poll> polls_;
  LogIndex authorized_at_;  // version of the metadata
};

}  // namespace flotilla::broker
