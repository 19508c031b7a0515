// GroupService.JoinGroup on the node that keeps the group: says which partitions are the member's, once these are others than those that it
// reads, or its wait is over.
//
//   joins.Begin(id, request);          // of the board; answered there
//
// What a member reads stands in each of its calls, so a call that comes twice does no harm. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/groups/offset_resolver.h"

namespace flotilla::broker {

class Joins {
 public:
  Joins(const MemberContext& member, CoordinatorRegistry& coordinators, OffsetResolver& resolver)
      : member_(member), coordinators_(coordinators), resolver_(resolver) {}

  void Begin(uint64_t id, const v1::JoinGroupRequest& request);

  void OnDropped(GroupId group, const Status& why);
  void OnGroupChanged(GroupId group, const std::string& name);
  void Tick();
  size_t size() const { return joins_.size(); }

 private:
  struct Join {
    std::string group;
    groups::JoinCall call;
    v1::StartPosition start;
    Caller caller;
    GroupId coordinator;
    // What the client was told before that others are to have.
    std::set<groups::PartitionId> notified_revoked;
    v1::JoinGroupResponse response;  // without partitions
    raft::Tick until = 0;
    // Where the group begins is looked up, and when that may be done once more.
    bool searching = false;
    raft::Tick search_at = 0;
    bool ending = false;  // its answer waits for what it rests on
  };

  void Serve(uint64_t id, const v1::JoinGroupRequest& request, bool synced);
  // Answers if there is something to say.
  void MaybeAnswer(uint64_t id);
  void Search(uint64_t id, const std::vector<groups::HeldPartition>& held);
  bool AssignmentChanged(const Join& join, const std::vector<groups::HeldPartition>& held) const;
  // Says what there is, once it is committed and sure.
  void End(uint64_t id, const std::vector<groups::HeldPartition>& held, groups::Group* group);
  void Fail(uint64_t id, const Status& status);
  // Fails the pending calls whose caller has lost a permission.
  void Reauthorize();
  // Those for which `which` holds: what is done to one may end others.
  std::vector<uint64_t> Find(const std::function<bool(const Join&)>& which) const;
  // The client can read it: the group has a place there, and this node knows the topic.
  bool IsReadable(const groups::HeldPartition& held) const;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  OffsetResolver& resolver_;
  std::map<uint64_t, Join> joins_;
  LogIndex authorized_at_;  // version of the metadata
};

}  // namespace flotilla::broker
