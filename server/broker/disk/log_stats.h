// Size, next expiry and compaction progress of the partitions that this node leads. Collected once a second for metrics and health.
//
// Executor only; what figures() returns may go to any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/service/member_context.h"

namespace flotilla::broker {

struct LogStats {
  // The maximum number of partitions reported individually: each adds several time series.
  static constexpr size_t kPartitionsMax = 1000;

  struct Partition {
    std::string topic;
    uint32_t number = 0;
    uint64_t bytes = 0;
    partition::Retention::Outlook outlook;
    // Only for compacted topics.
    std::optional<partition::CompactionCounters> cleaning = {};
    uint64_t uncompacted_bytes = 0;
  };
  // A partition with open transactions.
  struct HeldBack {
    std::string topic;
    uint32_t number = 0;
    uint64_t open_transactions = 0;
    uint64_t lag_records = 0;  // from the last stable offset to the high watermark
    int64_t oldest_age_ms = 0;
  };
  std::vector<Partition> partitions;  // the largest ones
  std::vector<HeldBack> held_back;    // those with the oldest transactions
  std::map<std::string, uint64_t> topic_bytes;
  // Why compaction is stalled, by "topic/partition".
  std::map<std::string, std::string> stalled;
};

class LogWatch final : public CallService {
 public:
  explicit LogWatch(const MemberContext& member) : member_(member) {}

  void Tick() override;
  // Never null.
  const std::shared_ptr<const LogStats>& figures() const { return figures_; }
  // "CLEANING_STALLED: which partition, and why".
  std::optional<std::string> Warning() const;

 private:
  void Add(GroupId group, const partition::Partition& replica, LogStats* gathered) const;

  const MemberContext member_;
  raft::Tick collect_at_ = 0;
  std::shared_ptr<const LogStats> figures_ = std::make_shared<const LogStats>();
};

}  // namespace flotilla::broker
