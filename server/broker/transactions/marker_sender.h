// Writes the markers of decided transactions to their partitions and groups, and retries until each is acknowledged. Executor only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>

#include "server/broker/coordinators/coordinator.h"
#include "server/broker/data/marker_writer.h"
#include "server/broker/groups/group_transactions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class MarkerSender {
 public:
  using OnComplete = std::function<void(TransactionId)>;

  // References outlive this. `on_complete` runs when a transaction has all its markers.
  MarkerSender(const MemberContext& member, MarkerWriter& partitions, GroupTransactions& groups, OnComplete on_complete)
      : member_(member), partitions_(partitions), groups_(groups), on_complete_(std::move(on_complete)) {}

  // Call once per load, when the transaction's decision is durable. Retries stop when the coordinator drops its state.
  void Send(Coordinator& coordinator, const transactions::Transaction& transaction);
  // Sends a durable outcome to a participant that has reported the transaction. It reports again if the marker is lost.
  void SendOnce(const transactions::Participant& participant, const TransactionMarker& marker);
  void Tick();

 private:
  struct Delivery {
    Coordinator* coordinator = nullptr;
    uint64_t generation = 0;
    transactions::Participant participant;
    TransactionMarker marker;

    bool obsolete() const { return coordinator->generation() != generation; }
  };
  struct Retry {
    raft::Tick at = 0;
    Delivery delivery;
  };

  void Write(const transactions::Participant& participant, const TransactionMarker& marker, std::function<void(const Status&)> done);
  void Attempt(const Delivery& delivery);
  void OnWritten(const Delivery& delivery, const Status& status);
  void OnMetadataSynced(const Delivery& delivery, const Status& synced);
  void RetryLater(const Delivery& delivery);
  void Acknowledge(Coordinator& coordinator, TransactionId id, const std::optional<transactions::Participant>& participant);

  const MemberContext member_;
  MarkerWriter& partitions_;
  GroupTransactions& groups_;
  const OnComplete on_complete_;
  std::deque<Retry> retries_;  // by time
};

}  // namespace flotilla::broker
