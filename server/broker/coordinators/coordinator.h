// The coordinator of one partition of system/coordinators: the runtime with this broker's kinds of state. A new kind is added here.
#pragma once

#include <memory>
#include <utility>

#include "server/broker/coordinators/coordinator_log.h"
#include "server/coordinator/groups/group_table.h"
#include "server/coordinator/locks/store.h"
#include "server/coordinator/queues/queue_table.h"
#include "server/coordinator/runtime/runtime.h"
#include "server/coordinator/transactions/transaction_table.h"
#include "server/feature_levels.h"

namespace flotilla::broker {

class Coordinator final : public coordinator::Runtime {
 public:
  // `id` is the Raft group of the partition.
  Coordinator(const CoordinatorSurroundings& around, GroupId id, uint32_t partition, const coordinator::Slack& slack, Random random,
              Then on_dropped)
      : Runtime(std::make_unique<CoordinatorLog>(around, id), {.group = id,
                                                               .trim_interval_bytes = slack.bytes / 4,
                                                               .on_loaded = [this] { OnLoaded(); },
                                                               .on_dropped = std::move(on_dropped)}),
        around_(around),
        groups_(random, slack.bytes),
        store_(slack),
        transactions_(partition, Random(Random(random).Next() ^ kTransactionsSeed), slack),
        queues_(Random(Random(random).Next() ^ kQueuesSeed), slack) {
    AddKind(groups_);
    AddKind(store_);
    AddKind(transactions_.store());
    AddKind(queues_);
  }

  // Require ready().
  groups::GroupTable& groups() { return groups_; }
  locks::Store& store() { return store_; }
  transactions::TransactionTable& transactions() { return transactions_; }
  queues::QueueTable& queues() { return queues_; }

  groups::Now now() const {
    return {.monotonic = around_.time.clock().Now(),
            .wall_ms = around_.time.clock().WallMillis(),
            .epochs = around_.image().feature_level() >= feature::kSelfFetchingMembers.level};
  }
  queues::Now queue_time() const { return {.monotonic = around_.time.clock().Now(), .wall_ms = around_.time.clock().WallMillis()}; }

 private:
  // These separate the random numbers of the kinds.
  static constexpr uint64_t kTransactionsSeed = 0x74786e;
  static constexpr uint64_t kQueuesSeed = 0x717565;

  void OnLoaded() {
    groups_.BeginSessions(now());
    queues_.Resume(queue_time());
  }

  const CoordinatorSurroundings around_;
  groups::GroupTable groups_;
  locks::Store store_;
  transactions::TransactionTable transactions_;
  queues::QueueTable queues_;
};

}  // namespace flotilla::broker
