// Where a group goes on, as the calls of its members find out: where it begins in partitions that are new to it, and where it was put back
// because a partition lost its majority; and whether it is still kept here. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/groups/coordinator_registry.h"

namespace flotilla::broker {

using PollNotices = google::protobuf::RepeatedPtrField<v1::PollNotice>;

// With the partition's names; the rest is for the caller.
v1::PollNotice& AddNotice(const metadata::Image& image, v1::PollNoticeKind kind, const groups::PartitionId& partition,
                          PollNotices* notices);
// No topic that the member asks for is called so, yet.
void AddMissing(const std::string& topic, PollNotices* notices);
void AddNothingAssigned(const std::string& holders, PollNotices* notices);

class OffsetResolver final : private ReadSink {
 public:
  OffsetResolver(const MemberContext& member, CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  struct Search {
    GroupId coordinator;
    std::string group;
    v1::StartPosition start;
    Caller caller;
    // Partitions without a leader are given up then.
    raft::Tick deadline = 0;
  };
  // Looks up where the group begins in those partitions that have no place, and notes it. Calls `then` once they all have answered, at once
  // where there are none.
  void Find(const Search& search, const std::vector<groups::HeldPartition>& partitions, std::function<void()> then);

  // What the group had of partitions beyond the end that they had when they lost their majority is not there.
  void FollowRecoveries(const std::vector<groups::HeldPartition>& partitions, groups::Group* group, groups::Now now, PollNotices* notices);

  // Calls `then` in a later turn: with OK if what the keeper has is what the log says, as of this call. A leader that was deposed and has
  // not heard of it knows less than the next one may have told.
  void WhenLeaderConfirmed(GroupId coordinator, const Caller& caller, std::function<void(const Status&)> then);

 private:
  struct Finding {
    GroupId coordinator;
    std::string group;
    size_t open = 0;
    std::function<void()> then;
  };
  struct Proof {
    GroupId coordinator;
    std::function<void(const Status&)> then;
  };
  struct Lookup {
    std::shared_ptr<Finding> finding;
    groups::PartitionId partition;
  };
  void OnRead(uint64_t token, ReadAnswer answer) override;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  uint64_t next_token_ = 1;
  std::map<uint64_t, Lookup> lookups_;
  std::map<uint64_t, Proof> proofs_;
};

}  // namespace flotilla::broker
