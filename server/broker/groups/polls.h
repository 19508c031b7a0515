// GroupService.Poll on the group's coordinator. A poll first updates the membership and commits its token. Then it fetches the member's
// partitions from their leaders until there are records or the wait ends.
//
// A pending poll returns empty as soon as its member should call again: a newer poll of the member arrived, a rebalance affects it, or a
// transaction marker has freed a partition that pending offsets held back. Executor only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/coordinators/parked_calls.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/groups/backlogs.h"
#include "server/broker/groups/offset_resolver.h"
#include "server/broker/groups/polled_records.h"

namespace flotilla::broker {

using PollCall = Call<v1::PollRequest, v1::PollResponse>;

class Polls final {
 public:
  // `workers`: where batches are decompressed.
  Polls(const MemberContext& member, raft::Executor& workers, CoordinatorRegistry& coordinators, OffsetResolver& resolver);

  void Begin(const PollCall& call);

  // Ends the group's pending polls after its offsets were reset or deleted, so that its members call again.
  void EndAllOf(GroupId coordinator, const std::string& group);
  void OnDropped(GroupId group, const Status& why);
  void OnGroupChanged(GroupId coordinator, const std::string& name);
  void Tick();
  size_t size() const { return polls_.size(); }

 private:
  enum class Stage : uint8_t {
    kResolvingOffsets,  // looks up start offsets
    kReading,
    kWaiting,  // without anything to read
    kEnding,   // the response is being built, or waits for the coordinator's write
  };
  struct PollState {
    std::shared_ptr<const v1::PollRequest> request;
    Caller caller;
    Stage stage = Stage::kResolvingOffsets;
    groups::PollGrant grant;
    v1::PollResponse response;                   // without token and records
    std::string records;                         // as fields of the response
    std::vector<PollRead> reads;                 // in the order in which the answer is filled
    std::vector<groups::PartitionId> held_back;  // by pending offsets
    // If not empty, only these are being fetched. All partitions are fetched if these have not answered by `narrow_until`.
    std::vector<PollRead> narrow;
    raft::Tick narrow_until = 0;
    uint64_t fetch = 0;  // its ticket
  };
  using Poll = ParkedCalls<PollState>::Entry;  // its subject is the group
  struct Composed;

  void Serve(const PollCall& call, bool synced, Coordinator& coordinator);
  groups::PollCall CallOf(PendingCall call, const v1::PollRequest& request, const groups::PollToken& done) const;
  void ResolveOffsets(PendingCall call, const Poll& poll);
  void Read(PendingCall call);
  std::vector<PollRead> ReadsOf(Poll* poll, const groups::Group& group);
  void Fetch(PendingCall call, const std::vector<PollRead>& reads, Duration wait);
  void FetchAll(PendingCall call);
  void OnFetched(PendingCall call, Result<FetchAnswer> answer);
  // Handles a committed offset that is outside the log.
  void ResetOutOfRange(Poll* poll, groups::Group* group, const FetchedPartition& fetched);
  void NoteStoreFailure(Poll* poll, const FetchedPartition& fetched);
  void SkipGap(const Poll& poll, groups::Group* group, const FetchedPartition& fetched);
  // Applies the request's `skip` to a record that follows an offset gap. True: it did, so `answer` is outdated.
  bool SkipRecordAfterGap(Poll* poll, groups::Group* group, const FetchAnswer& answer);
  // Compacted topics: records since when the group reads, and adds a notice if it may have missed tombstones.
  void FollowReadTime(Poll* poll, groups::Group* group, const FetchedPartition& fetched);
  void Compose(PendingCall call, FetchAnswer answer);
  void OnComposed(PendingCall call, const Composed& composed);
  // Responds once the coordinator's state is committed.
  void End(PendingCall call);
  void Answer(PendingCall call);
  void Fail(PendingCall call, const Status& status);
  void EndOthersOf(PendingCall call, const Poll& poll);
  static bool ShouldPollAgain(const Poll& poll, const groups::Group& group);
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
  ParkedCalls<PollState> polls_;
};

}  // namespace flotilla::broker
