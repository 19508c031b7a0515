// Drives the transaction tables of the coordinators on this node: recovery after a load, timeouts, and what follows a durable decision.
//
//   driver.WhenReady(call, group, [&](Coordinator& coordinator) {
//     driver.Respond(call, coordinator, ... change coordinator.transactions() ...);
//   });
//
// Respond, WhenDurable or CommitAtomically must follow each change of a table, because they send the markers. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/service/member_context.h"
#include "server/broker/transactions/marker_sender.h"
#include "server/broker/transactions/transaction_counters.h"

namespace flotilla::broker {

class TransactionDriver {
 public:
  using Then = Coordinator::Then;

  // References outlive this.
  TransactionDriver(const MemberContext& member, CoordinatorRegistry& coordinators, MarkerSender& markers)
      : member_(member), coordinators_(coordinators), markers_(markers) {}

  // As CoordinatorRegistry::WhenReady. It also starts the recovery of a coordinator that has just been loaded.
  void WhenReady(PendingCall call, const Result<GroupId>& group, std::function<void(Coordinator&)> then);
  // Takes the place of WhenReady for work without a call. The coordinator is ready.
  void Attach(Coordinator& coordinator) { Resume(coordinator); }

  // As Runtime::WhenWritten. After `then`, sends the markers of the transactions that were decided until now.
  void WhenDurable(Coordinator& coordinator, Then then);
  // The same for Runtime::WriteAtomically.
  void CommitAtomically(Coordinator& coordinator, const std::function<void()>& change, Then then);
  // Calls `then` once the table's changes are durable. If there are none, it confirms the leadership, so that no response is stale.
  void WhenSafe(Coordinator& coordinator, Then then);
  // Ends the call WhenSafe.
  template <typename Handle>
  void Respond(const Handle& call, Coordinator& coordinator, const Result<typename Handle::Response>& response) {
    WhenSafe(coordinator, call.Responder(response));
  }

  // Aborts the transaction if it is open and one of its partitions went through an unsafe recovery.
  void AbortIfRecovered(Coordinator& coordinator, TransactionId id);

  transactions::Now now() const { return {.monotonic = member_.time.clock().Now(), .wall_ms = member_.time.clock().WallMillis()}; }
  transactions::Client ClientOf(PendingCall call) const;
  TransactionCounters counters() const;
  void Tick();

 private:
  // What has been done since a coordinator's last load.
  struct Load {
    uint64_t generation = 0;
    LogIndex recoveries_checked_at;  // the version of the image
  };
  enum class Decided : uint8_t { kNow, kBeforeLoad };

  // Starts the recovery of a coordinator that was loaded since the last call.
  Load& Resume(Coordinator& coordinator);
  void Maintain(Coordinator& coordinator);
  void SendMarkers(Coordinator& coordinator, uint64_t generation, const std::vector<TransactionId>& ids, Decided decided);
  void Count(const transactions::Transaction& decided);
  std::vector<TransactionCounters::Unfinished> FindOldest() const;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  MarkerSender& markers_;
  std::map<GroupId, Load> loads_;
  TransactionCounters counters_;
  raft::Tick find_oldest_at_ = 0;
};

}  // namespace flotilla::broker
