// Estimated size and growth rate of the logs that this node leads. The store is queried periodically, a few logs at a time, because a query
// costs more than a memory read. Used for descriptions and for the metadata leader's placement plans.
//
//   sizes.Tick();                         // every tick
//   sizes.Of(group)                       // 0: not known (yet)
//   for (const GroupSize& size : sizes.TakeChanged(full)) ...
//
// Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "server/broker/replicas/replicas.h"
#include "server/metadata/metadata_controller.h"
#include "storage/log/log_store.h"

namespace flotilla::broker {

// Bytes per second, averaged over the last hours so that a burst does not count as daily growth.
class GrowthRate {
 public:
  // `applied` is the total of bytes applied so far.
  void Sample(uint64_t applied, Duration passed);
  // For a compacted log whose size is `bytes`. Compaction reclaims overwritten records, so only a new peak counts as growth.
  void SampleCompacted(uint64_t bytes, Duration passed);
  uint64_t bytes_per_day() const { return static_cast<uint64_t>(bytes_per_second_ * 24 * 60 * 60); }

 private:
  enum class Count : uint8_t { kNothing, kApplied, kPeak };
  void Grow(Count count, uint64_t bytes, Duration passed);

  Count count_ = Count::kNothing;
  uint64_t bytes_ = 0;
  double bytes_per_second_ = 0;
};

struct GroupSize {
  GroupId group;
  uint64_t bytes = 0;
  metadata::GroupGrowth growth;
};

class LogSizes {
 public:
  // References outlive this.
  LogSizes(const raft::RaftHost& host, const Replicas& replicas, const storage::LogStore& store, const TickClock& time)
      : host_(host), replicas_(replicas), store_(store), time_(time) {}

  void Tick();
  uint64_t Of(GroupId group) const;
  // Returns the sizes that have changed enough to be reported again, or all sizes if `full`.
  std::vector<GroupSize> TakeChanged(bool full);

 private:
  struct Size {
    uint64_t bytes = 0;
    uint64_t reported = 0;
    bool ever_reported = false;
    metadata::GroupGrowth reported_growth;
  };
  void BeginRound();
  metadata::GroupGrowth GrowthOf(GroupId group, uint64_t bytes) const;

  const raft::RaftHost& host_;
  const Replicas& replicas_;
  const storage::LogStore& store_;
  const TickClock& time_;
  std::map<GroupId, GrowthRate> rates_;  // of all open replicas, so a new leader has them too
  std::map<GroupId, Size> sizes_;        // of the groups led here when the round began
  std::vector<GroupId> to_ask_;          // what is left of the round
  size_t per_tick_ = 0;
  raft::Tick next_round_ = 0;
};

}  // namespace flotilla::broker
