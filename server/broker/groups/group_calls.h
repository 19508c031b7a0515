// GroupService: accepts calls on any node, forwards them to the group's coordinator, and serves them there. Polls are in polls.h.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/coordinators/coordinator_router.h"
#include "server/broker/groups/classic_waits.h"
#include "server/broker/groups/group_lag.h"
#include "server/broker/groups/group_maintenance.h"
#include "server/broker/groups/group_participant.h"
#include "server/broker/groups/joins.h"
#include "server/broker/groups/polls.h"
#include "server/broker/groups/topic_regex.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class GroupCalls final : public CallService, private ReadSink {
 public:
  // References outlive this.
  GroupCalls(const MemberContext& member, CoordinatorRegistry& coordinators, raft::Executor& workers);
  ~GroupCalls() override;

  void Tick() override;
  size_t polls() const { return polls_.size() + joins_.size() + classic_waits_.size(); }
  const std::shared_ptr<const GroupLags>& lags() const { return lag_watch_.lags(); }
  GroupTransactions& transactions() { return participant_; }

 private:
  using HeartbeatCall = Call<v1::HeartbeatRequest, v1::HeartbeatResponse>;
  using LeaveGroupCall = Call<v1::LeaveGroupRequest, v1::LeaveGroupResponse>;
  using GetGroupCall = Call<v1::GetGroupRequest, v1::GetGroupResponse>;
  using ResetOffsetsCall = Call<v1::ResetOffsetsRequest, v1::ResetOffsetsResponse>;
  using DeleteGroupCall = Call<v1::DeleteGroupRequest, v1::DeleteGroupResponse>;
  using ConsumerHeartbeatCall = Call<v1::ConsumerHeartbeatRequest, v1::ConsumerHeartbeatResponse>;
  using JoinClassicCall = Call<v1::JoinClassicRequest, v1::JoinClassicResponse>;
  using SyncClassicCall = Call<v1::SyncClassicRequest, v1::SyncClassicResponse>;
  using CommitOffsetsCall = Call<v1::CommitOffsetsRequest, v1::CommitOffsetsResponse>;
  using GetOffsetsCall = Call<v1::GetOffsetsRequest, v1::GetOffsetsResponse>;
  using DeleteOffsetsCall = Call<v1::DeleteOffsetsRequest, v1::DeleteOffsetsResponse>;
  using ListGroupsCall = Call<v1::ListGroupsRequest, v1::ListGroupsResponse>;
  using ListOwnCall = Call<internal::v1::ListOwnGroupsRequest, v1::ListGroupsResponse>;
  struct OffsetLookup {
    groups::PartitionId partition;
    partition::StartPosition start;
  };
  template <typename Handle>
  using Serve = void (GroupCalls::*)(const Handle& call, Coordinator& coordinator);

  // Registers a call that the group's coordinator serves.
  template <typename Handle>
  void Register(std::string_view name, void (GroupCalls::*serve)(const Handle&), CoordinatorRouter::Route<Handle> route = {});
  // Calls `serve` once this node has confirmed that it still leads the coordinator, so that its state is current.
  template <typename Handle>
  void WhenLeaderConfirmed(const Handle& call, Serve<Handle> serve, Coordinator& coordinator) {
    coordinator.WhenConfirmed([this, call, serve, &coordinator](const Status& confirmed) {
      confirmed.ok() ? (this->*serve)(call, coordinator) : call.Fail(confirmed);
    });
  }
  // Checks the group's name, and then acts as CoordinatorRegistry::WhenReady.
  void WithGroups(PendingCall call, const std::string& group, std::function<void(Coordinator&)> then);
  template <typename Handle>
  void WithGroups(const Handle& call, Serve<Handle> serve) {
    WithGroups(call, call.request().group(), std::bind_front(serve, this, call));
  }
  groups::Group* Current(Coordinator& coordinator, const std::string& name) { return FindCurrentGroup(coordinators_, coordinator, name); }

  void Poll(const PollCall& call) { polls_.Begin(call); }
  void Heartbeat(const HeartbeatCall& call);
  void ServeHeartbeat(const HeartbeatCall& call, Coordinator& coordinator);
  void Leave(const LeaveGroupCall& call);
  void JoinGroup(const JoinGroupCall& call) { joins_.Begin(call); }
  void Get(const GetGroupCall& call);
  void Describe(const GetGroupCall& call, Coordinator& coordinator);
  // Adds the lag and the open transactions that the lookups have found, and responds.
  void AnswerWithLag(const GetGroupCall& call, const v1::GetGroupResponse& description, int64_t wall_ms,
                     const std::map<groups::PartitionId, ReadAnswer>& found);
  void Reset(const ResetOffsetsCall& call);
  void LookUpReset(const ResetOffsetsCall& call, std::vector<OffsetLookup> offsets, const partition::StartPosition& start,
                   Coordinator& coordinator);
  void ResetTo(const ResetOffsetsCall& call, Coordinator& coordinator, const std::map<groups::PartitionId, ReadAnswer>& found);
  void Delete(const DeleteGroupCall& call) { WithGroups(call, &GroupCalls::ServeDelete); }
  void ServeDelete(const DeleteGroupCall& call, Coordinator& coordinator);

  // In consumer_heartbeat.cc.
  void ConsumerHeartbeat(const ConsumerHeartbeatCall& call);
  void ServeConsumerHeartbeat(const ConsumerHeartbeatCall& call, Coordinator& coordinator);
  Result<v1::ConsumerHeartbeatResponse> ApplyConsumerHeartbeat(const v1::ConsumerHeartbeatRequest& request, const Caller& caller,
                                                               Coordinator& coordinator);

  // In classic_calls.cc.
  void JoinClassic(const JoinClassicCall& call);
  void ServeJoinClassic(const JoinClassicCall& call, Coordinator& coordinator);
  void SyncClassic(const SyncClassicCall& call);
  void ServeSyncClassic(const SyncClassicCall& call, Coordinator& coordinator);
  void HeartbeatClassic(const HeartbeatCall& call);
  void ServeHeartbeatClassic(const HeartbeatCall& call, Coordinator& coordinator);
  void LeaveMembers(const LeaveGroupCall& call);
  void ServeLeaveMembers(const LeaveGroupCall& call, Coordinator& coordinator);

  // In group_commits.cc.
  using OffsetCommits = std::map<groups::PartitionId, groups::OffsetCommit>;
  void Commit(const CommitOffsetsCall& call);
  void ResolveCommit(const CommitOffsetsCall& call, bool synced);
  void EnlistAndCommit(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);
  void FenceAndCommit(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithGeneration(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithEpochs(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithoutMember(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);
  void AddPendingOffsets(const CommitOffsetsCall& call, const OffsetCommits& offsets, Coordinator& coordinator);

  // In group_offsets.cc.
  void GetOffsets(const GetOffsetsCall& call);
  void AnswerGetOffsets(const GetOffsetsCall& call, Coordinator& coordinator);
  void DeleteOffsets(const DeleteOffsetsCall& call);
  void AnswerDeleteOffsets(const DeleteOffsetsCall& call, Coordinator& coordinator);
  // As WithGroups, once this node knows all topics and committed offsets that existed when the call arrived.
  template <typename Handle>
  void WithAllKnown(const Handle& call, Serve<Handle> serve);

  void List(const ListGroupsCall& call);
  void ListOwn(const ListOwnCall& call);
  void ListReady(const ListOwnCall& call, Coordinator& coordinator);

  // The offset lookups of one call: the new offsets of a reset, or the lag for a description.
  struct Lookups {
    size_t open = 0;
    std::map<groups::PartitionId, ReadAnswer> answers;
    std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then;
  };
  // `fetch`: also fetches the first record at each position.
  void LookUp(PendingCall call, const std::vector<OffsetLookup>& offsets, bool fetch,
              std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then);
  // Fetches the record at each position, or the oldest record if the position was trimmed.
  void LookUpWaiting(PendingCall call, const std::vector<OffsetLookup>& offsets,
                     std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then);
  void OnRead(uint64_t token, ReadAnswer answer) override;

  void OnDropped(GroupId group, const Status& why) {
    polls_.OnDropped(group, why);
    joins_.OnDropped(group, why);
    classic_waits_.OnDropped(group, why);
  }
  void OnGroupChanged(GroupId group, const std::string& name) {
    polls_.OnGroupChanged(group, name);
    joins_.OnGroupChanged(group, name);
    classic_waits_.OnGroupChanged(group, name);
  }

  const MemberContext member_;
  CoordinatorRouter router_;
  CoordinatorRegistry& coordinators_;
  OffsetResolver resolver_;
  Polls polls_;
  Joins joins_;
  ClassicWaits classic_waits_;
  TopicRegexCache topic_regexes_;
  GroupMaintenance maintenance_;
  GroupLagWatch lag_watch_;
  GroupParticipant participant_;
  uint64_t next_token_ = 1;
  std::map<PendingCall, Lookups> lookups_;
  std::map<uint64_t, std::pair<PendingCall, groups::PartitionId>> lookup_targets_;  // by token
};

}  // namespace flotilla::broker
