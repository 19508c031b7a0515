// Measures the consumer lag of the groups that this node coordinates. It scans periodically, so the lag of a group without live members is
// known too.
//
//   every tick: watch.Tick();
//   std::shared_ptr<const GroupLags> lags = watch.lags();    // as of the last scan; any thread may keep it
//   watch.AddToSummary(group, principal, &summary);          // for ListGroups
//
// A scan asks about each partition once (lag_scan.h), so 10,000 idle groups cost no more than their partitions. Executor only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/coordinators/lag_scan.h"
#include "server/broker/service/member_context.h"

namespace flotilla::v1 {
class GroupSummary;
}

namespace flotilla::broker {

// The most (group, partition) pairs that one node reports as metrics. Each pair is three metric series.
inline constexpr size_t kGroupLagsMax = 1000;

// The lag in records at the `committed` offset. `end` is the last stable offset. Trimmed records do not count.
inline uint64_t LagRecords(Offset committed, Offset log_start, Offset end) {
  const Offset next = std::max(committed, log_start);
  return next < end ? end - next : 0;
}

// The lag of one group in one partition.
struct GroupLag {
  std::string group;
  std::string topic;
  uint32_t partition = 0;
  uint64_t records = 0;
  // The age of the next record, and how long the group has not committed while that record existed. Nothing: the partition's leader did not
  // answer.
  std::optional<int64_t> waiting_ms;
  std::optional<int64_t> standing_ms;
};
struct GroupLags {
  std::vector<GroupLag> partitions;
  // The pairs beyond kGroupLagsMax. Groups with members are reported first.
  uint64_t left_out = 0;
};

class GroupLagWatch {
 public:
  GroupLagWatch(const MemberContext& member, CoordinatorRegistry& coordinators)
      : member_(member),
        coordinators_(coordinators),
        lags_(std::make_shared<const GroupLags>()),
        scan_(member.time, member.metadata, member.leaders, member.reads) {}

  void Tick();
  const std::shared_ptr<const GroupLags>& lags() const { return lags_; }
  // Sets `lag` and `topics`, from the topics that `principal` may see. For some minutes after a call, scans are more frequent, and also
  // cover the groups beyond kGroupLagsMax.
  void AddToSummary(const groups::Group& group, const std::string& principal, v1::GroupSummary* summary);

 private:
  // A group's lag in the partitions of one topic whose leaders answered in the last scan.
  struct TopicLag {
    int32_t partitions = 0;
    uint64_t records = 0;
    int64_t waiting_ms = 0;
    int64_t standing_ms = 0;
  };
  struct CommittedOffset {
    std::string group;
    groups::PartitionId partition;
    Offset next;
    int64_t committed_at_ms = 0;
  };

  void BeginScan();
  void AddOffsets(Coordinator& coordinator, bool with_members);
  GroupLag LagOf(const CommittedOffset& committed, int64_t now_ms) const;
  void Publish();
  bool IsListed() const { return member_.time.now() < listed_until_; }

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  std::shared_ptr<const GroupLags> lags_;
  std::map<std::string, std::map<Uuid, TopicLag>> topic_lags_;  // by group
  raft::Tick listed_until_ = 0;
  raft::Tick check_at_ = 0;
  // State of the scan in progress.
  LagScan scan_;
  std::vector<CommittedOffset> offsets_;
  uint64_t left_out_ = 0;
};

}  // namespace flotilla::broker
