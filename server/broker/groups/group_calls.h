// GroupService: accepts calls on any node, forwards them to the group's coordinator, and serves them there. Polls are in polls.h.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/groups/classic_waits.h"
#include "server/broker/groups/group_lag.h"
#include "server/broker/groups/group_maintenance.h"
#include "server/broker/groups/group_participant.h"
#include "server/broker/groups/joins.h"
#include "server/broker/groups/polls.h"
#include "server/broker/groups/topic_regex.h"
#include "server/broker/routing/coordinator_router.h"

namespace flotilla::broker {

class GroupCalls final : public CallService, private CoordinatorRegistry::Listener, private ReadSink {
 public:
  GroupCalls(const MemberContext& member, raft::Executor& workers, Random random);
  ~GroupCalls() override;

  void Tick() override;
  size_t polls() const { return polls_.size() + joins_.size() + classic_waits_.size(); }
  const std::shared_ptr<const GroupLags>& lags() const { return lag_watch_.lags(); }
  CoordinatorRegistry& coordinators() { return coordinators_; }
  GroupTransactions& transactions() { return participant_; }

 private:
  // Registers a call that the group's coordinator serves.
  template <typename Request>
  void Register(std::string_view name, void (GroupCalls::*serve)(uint64_t, const Request&), CoordinatorRouter::Route<Request> route = {});
  // Calls `then` once this node has confirmed that it still leads the coordinator, so that its state is current.
  void WhenLeaderConfirmed(uint64_t id, Coordinator& coordinator, std::function<void()> then);
  // Calls `then` with the group's coordinator once that is ready. Otherwise fails the call.
  void WithGroups(uint64_t id, const std::string& group, std::function<void(Coordinator&)> then);
  groups::Group* Current(Coordinator& coordinator, const std::string& name) { return FindCurrentGroup(coordinators_, coordinator, name); }
  template <typename Response>
  void AnswerWhenWritten(Coordinator& coordinator, uint64_t id, const Response& response);
  // For errors that make a member rejoin: a deposed coordinator must not cause a rebalance.
  void FailWhenConfirmed(Coordinator& coordinator, uint64_t id, const Status& error);

  void Poll(uint64_t id, const v1::PollRequest& request) { polls_.Begin(id, request); }
  void Heartbeat(uint64_t id, const v1::HeartbeatRequest& request);
  void Leave(uint64_t id, const v1::LeaveGroupRequest& request);
  void JoinGroup(uint64_t id, const v1::JoinGroupRequest& request) { joins_.Begin(id, request); }
  void Get(uint64_t id, const v1::GetGroupRequest& request);
  void Describe(uint64_t id, const v1::GetGroupRequest& request, Coordinator& coordinator);
  // Adds the lag and the open transactions that the lookups have found, and responds.
  void AnswerWithLag(uint64_t id, const v1::GetGroupResponse& description, int64_t wall_ms,
                     const std::map<groups::PartitionId, ReadAnswer>& found);
  void Reset(uint64_t id, const v1::ResetOffsetsRequest& request);
  void Delete(uint64_t id, const v1::DeleteGroupRequest& request);

  // In consumer_heartbeat.cc.
  void ConsumerHeartbeat(uint64_t id, const v1::ConsumerHeartbeatRequest& request);
  void ServeConsumerHeartbeat(uint64_t id, const v1::ConsumerHeartbeatRequest& request, Coordinator& coordinator);
  Result<v1::ConsumerHeartbeatResponse> ApplyConsumerHeartbeat(const v1::ConsumerHeartbeatRequest& request, const Caller& caller,
                                                               Coordinator& coordinator);

  // In classic_calls.cc.
  void JoinClassic(uint64_t id, const v1::JoinClassicRequest& request);
  void ServeJoinClassic(uint64_t id, const v1::JoinClassicRequest& request, Coordinator& coordinator);
  void SyncClassic(uint64_t id, const v1::SyncClassicRequest& request);
  void ServeSyncClassic(uint64_t id, const v1::SyncClassicRequest& request, Coordinator& coordinator);
  void HeartbeatClassic(uint64_t id, const v1::HeartbeatRequest& request);
  void LeaveMembers(uint64_t id, const v1::LeaveGroupRequest& request);
  void ServeLeaveMembers(uint64_t id, const v1::LeaveGroupRequest& request, Coordinator& coordinator);

  // In group_commits.cc.
  using OffsetCommits = std::map<groups::PartitionId, groups::OffsetCommit>;
  void Commit(uint64_t id, const v1::CommitOffsetsRequest& request);
  void ResolveCommit(uint64_t id, const v1::CommitOffsetsRequest& request, bool synced);
  void EnlistAndCommit(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);
  void FenceAndCommit(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithGeneration(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithEpochs(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);
  void CommitWithoutMember(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);
  void AddPendingOffsets(uint64_t id, const v1::CommitOffsetsRequest& request, const OffsetCommits& offsets, Coordinator& coordinator);

  // In group_offsets.cc.
  void GetOffsets(uint64_t id, const v1::GetOffsetsRequest& request);
  void AnswerGetOffsets(uint64_t id, const v1::GetOffsetsRequest& request, Coordinator& coordinator);
  void DeleteOffsets(uint64_t id, const v1::DeleteOffsetsRequest& request);
  void AnswerDeleteOffsets(uint64_t id, const v1::DeleteOffsetsRequest& request, Coordinator& coordinator);
  // As WithGroups, once this node knows all topics and committed offsets that existed when the call arrived.
  void WithAllKnown(uint64_t id, const std::string& group, const std::function<void(Coordinator&)>& then);

  void List(uint64_t id, const v1::ListGroupsRequest& request);
  void ListOwn(uint64_t id, const internal::v1::ListOwnGroupsRequest& request);
  void ListReady(uint64_t id, const internal::v1::ListOwnGroupsRequest& request, Coordinator& coordinator);

  // The offset lookups of one call: the new offsets of a reset, or the lag for a description.
  struct Lookups {
    size_t open = 0;
    std::map<groups::PartitionId, ReadAnswer> answers;
    std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then;
  };
  struct OffsetLookup {
    groups::PartitionId partition;
    partition::StartPosition start;
  };
  // `fetch`: also fetches the first record at each position.
  void LookUp(uint64_t id, const std::vector<OffsetLookup>& offsets, bool fetch,
              std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then);
  // Fetches the record at each position, or the oldest record if the position was trimmed.
  void LookUpWaiting(uint64_t id, const std::vector<OffsetLookup>& offsets,
                     std::function<void(std::map<groups::PartitionId, ReadAnswer>)> then);
  void OnRead(uint64_t token, ReadAnswer answer) override;

  void OnDropped(GroupId group, const Status& why) override {
    polls_.OnDropped(group, why);
    joins_.OnDropped(group, why);
    classic_waits_.OnDropped(group, why);
  }
  void OnGroupChanged(GroupId group, const std::string& name) override {
    polls_.OnGroupChanged(group, name);
    joins_.OnGroupChanged(group, name);
    classic_waits_.OnGroupChanged(group, name);
  }

  const MemberContext member_;
  CoordinatorRouter router_;
  CoordinatorRegistry coordinators_;
  OffsetResolver resolver_;
  Polls polls_;
  Joins joins_;
  ClassicWaits classic_waits_;
  TopicRegexCache topic_regexes_;
  GroupMaintenance maintenance_;
  GroupLagWatch lag_watch_;
  GroupParticipant participant_;
  uint64_t next_token_ = 1;
  std::map<uint64_t, Lookups> lookups_;                                          // by call
  std::map<uint64_t, std::pair<uint64_t, groups::PartitionId>> lookup_targets_;  // by token
  // A ListGroups call that collects the coordinators' answers.
  struct Listing {
    size_t open = 0;
    Status failed;
    std::map<std::string, v1::GroupSummary> groups;
  };
  std::map<uint64_t, Listing> listings_;
};

template <typename Response>
void GroupCalls::AnswerWhenWritten(Coordinator& coordinator, uint64_t id, const Response& response) {
  coordinator.WhenWritten([this, id, response](const Status& status) {
    if (!status.ok()) return member_.board.Fail(id, status);
    member_.board.Answer(id, response);
  });
}

}  // namespace flotilla::broker
