// Tiered storage on a node: its access to the object store, and what it reports about it. Partitions do their own uploads. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/disk/disk_fitness.h"
#include "server/broker/tier/store_cleanup.h"
#include "server/broker/tier/store_marker.h"

namespace flotilla::broker {

struct TierCounters {
  bool store_usable = false;
  tier::StoreCounters store;
  uint64_t cache_bytes = 0;
  // Of the partitions that this node leads.
  uint64_t stored_bytes = 0;
  uint64_t failing_partitions = 0;
  Duration longest_wait{};  // for an upload
};

class TierService final : public CallService {
 public:
  struct Surroundings {
    Decisions& decisions;
    const tier::Surroundings* store = nullptr;  // null: this node has none
    std::function<DiskSpace()> disk_space;
    uint64_t disk_reserve_bytes = 0;
  };
  // Uses nothing of `member` but its executor and its clock before the first Tick.
  TierService(const MemberContext& member, const tier::Options& options, Surroundings around, Random random);

  // Null: this node has no store.
  tier::RemoteLog* remote() { return store_ == nullptr ? nullptr : &store_->remote; }
  void Tick() override;

  // As ReportRequest.store_problem.
  std::optional<std::string> StoreProblem() const;
  // For health: "KIND: text".
  std::optional<std::string> Warning() const;
  // Nothing: this node has no store, and no tiered replica.
  std::optional<TierCounters> counters() const;

 private:
  struct Store {
    Store(const MemberContext& member, const tier::Options& options, const Surroundings& around, Random random)
        : remote(options, *around.store, member.executor, member.time.clock(), random),
          marker(member, around.decisions, remote),
          cleanup(member, around.decisions, remote) {}
    tier::RemoteLog remote;
    StoreMarker marker;
    StoreCleanup cleanup;
  };
  // The tiered replicas of this node, once a second.
  struct Survey {
    uint64_t replicas = 0;
    uint64_t applied_bytes = 0;
    uint64_t stored_bytes = 0;
    uint64_t failing = 0;
    std::string failure;  // of the first one
    Duration longest_wait{};
  };

  bool Enabled() const;
  void TakeSurvey();
  std::string Cause() const;
  std::string Outlook() const;

  const MemberContext member_;
  const Surroundings around_;
  const std::unique_ptr<Store> store_;
  raft::Tick survey_at_ = 0;
  Survey survey_;
  double bytes_per_second_ = 0;  // that tiered replicas append
  uint32_t failing_seconds_ = 0;
};

}  // namespace flotilla::broker
