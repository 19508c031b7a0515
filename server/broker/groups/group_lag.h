// How far consumer groups are behind, for those that this node keeps: looked at all the time, so that it is known also of a group whose
// members have all died.
//
//   every tick: watch.Tick();
//   std::shared_ptr<const GroupLags> lags = watch.lags();    // as of the last look; any thread may keep it
//
// A look asks each partition once for its ends, whoever reads it, and for the age of a record only when a group came to stand at it: 10,000
// groups that have nothing to do cost no more than their partitions. Executor only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/groups/coordinator_registry.h"

namespace flotilla::broker {

// Places of groups in partitions that one node tells of: three series each for whoever keeps them.
inline constexpr size_t kGroupLagsMax = 1000;

// Records that wait for whoever goes on at `place`. What was trimmed away waits for nobody.
inline uint64_t LagRecords(Offset committed, Offset log_start, Offset end) {
  const Offset next = std::max(committed, log_start);
  return next < end ? end - next : 0;
}

// NO_LEADER if this node knows of no leader of the partition. A read of its offsets would then only wait for its timeout.
Status CheckHasLeader(const MemberContext& member, const groups::PartitionId& partition);

// A group in a partition.
struct GroupLag {
  std::string group;
  std::string topic;
  uint32_t partition = 0;
  uint64_t records = 0;
  // How long the next record has been there, and for how long the group has not moved although it was; nothing: its leader did not say.
  std::optional<int64_t> waiting_ms;
  std::optional<int64_t> standing_ms;
};
struct GroupLags {
  std::vector<GroupLag> partitions;
  // Places beyond kGroupLagsMax. Groups in which somebody is come first.
  uint64_t left_out = 0;
};

class GroupLagWatch final : private ReadSink {
 public:
  GroupLagWatch(const MemberContext& member, CoordinatorRegistry& coordinators)
      : member_(member), coordinators_(coordinators), lags_(std::make_shared<const GroupLags>()) {}

  void Tick();
  const std::shared_ptr<const GroupLags>& lags() const { return lags_; }

 private:
  struct CommittedOffset {
    std::string group;
    groups::PartitionId partition;
    Offset next;
    int64_t committed_at_ms = 0;
  };
  // What its leaders said of a partition.
  struct LogBounds {
    bool known = false;
    Offset log_start;
    Offset end;
    std::map<Offset, int64_t> appended_at_ms;  // of records at which groups stand

    // The next record for a group; nothing: none waits, as far as is known.
    std::optional<Offset> NextOf(Offset committed) const {
      const Offset next = std::max(committed, log_start);
      return known && next < end ? std::optional(next) : std::nullopt;
    }
  };
  struct OffsetRequest {
    groups::PartitionId partition;
    std::optional<Offset> record;  // of which the age is wanted; nothing: both ends
  };

  void BeginScan();
  void AddOffsets(Coordinator& coordinator, bool with_members);
  void DropUnusedPartitions();
  // For what is still to be known of the places.
  std::vector<OffsetRequest> AgesWanted() const;
  void SendRequests();
  void Publish();
  void OnRead(uint64_t token, ReadAnswer answer) override;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  std::shared_ptr<const GroupLags> lags_;
  raft::Tick check_at_ = 0;
  // Of the look that is under way.
  int rounds_ = 0;  // 0: none is
  std::vector<CommittedOffset> offsets_;
  uint64_t left_out_ = 0;
  std::vector<OffsetRequest> requests_;        // not asked yet
  std::map<uint64_t, OffsetRequest> waiting_;  // by token
  uint64_t next_token_ = 1;
  std::map<groups::PartitionId, LogBounds> seen_;
};

}  // namespace flotilla::broker
