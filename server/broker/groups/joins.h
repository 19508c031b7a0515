// GroupService.JoinGroup on the group's coordinator. A long poll: it returns the member's assignment when that differs from the partitions
// that the member is reading, or when the wait ends.
//
// Each request lists all partitions that the member reads, so a duplicate does no harm. Executor only.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/coordinators/parked_calls.h"
#include "server/broker/groups/offset_resolver.h"

namespace flotilla::broker {

using JoinGroupCall = Call<v1::JoinGroupRequest, v1::JoinGroupResponse>;

class Joins {
 public:
  Joins(const MemberContext& member, CoordinatorRegistry& coordinators, OffsetResolver& resolver)
      : member_(member), coordinators_(coordinators), resolver_(resolver) {}

  void Begin(const JoinGroupCall& call);

  void OnDropped(GroupId group, const Status& why);
  void OnGroupChanged(GroupId group, const std::string& name);
  void Tick();
  size_t size() const { return joins_.size(); }

 private:
  struct JoinState {
    groups::JoinCall call;
    v1::StartPosition start;
    Caller caller;
    // The partitions that an earlier response reported as revoked.
    std::set<groups::PartitionId> notified_revoked;
    v1::JoinGroupResponse response;  // without partitions
    // Whether start offsets are being looked up, and when the next lookup may start.
    bool searching = false;
    raft::Tick search_at = 0;
    bool ending = false;  // the response waits for the write and the leadership check
  };
  using Join = ParkedCalls<JoinState>::Entry;  // its subject is the group

  void Serve(const JoinGroupCall& call, bool synced, Coordinator& coordinator);
  // Responds if the assignment has changed or the wait has ended.
  void MaybeAnswer(PendingCall call);
  void Search(PendingCall call, const std::vector<groups::HeldPartition>& held);
  bool AssignmentChanged(const Join& join, const std::vector<groups::HeldPartition>& held) const;
  // Responds once the state is committed and leadership is confirmed.
  void End(PendingCall call, const std::vector<groups::HeldPartition>& held, groups::Group* group);
  // Whether the client can read the partition: it has a committed offset, and this node knows the topic. A pending offset holds back a
  // client that is not reading the partition yet.
  bool IsReadable(const Join& join, const groups::HeldPartition& held) const;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  OffsetResolver& resolver_;
  ParkedCalls<JoinState> joins_;
};

}  // namespace flotilla::broker
