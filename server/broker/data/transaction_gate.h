// Holds a transaction's first append to a partition until the partition is enlisted at the transaction's coordinator.
//
// The coordinator sends a marker to every enlisted partition, but the marker can overtake the enlistment's response. An append behind the
// marker would reopen the transaction. So a response counts only if no marker of the transaction has arrived since the request, and the
// term is the same: in another term, another leader may have written the marker. Executor only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>

#include "server/broker/data/fence_gate.h"
#include "server/transaction_types.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::broker {

class TransactionGate {
 public:
  // The partitions of this node.
  class Partitions {
   public:
    virtual ~Partitions() = default;
    // Returns nullopt if this node is not the leader.
    virtual std::optional<Term> LeaderTerm(GroupId group) const = 0;
    // As Partition::IsTransactionOpen.
    virtual bool IsTransactionOpen(GroupId group, TransactionId id) const = 0;
    // As TransactionCoordinators::Enlist. Only called on the leader.
    virtual void Enlist(GroupId group, TransactionId id, std::function<void(const Status&)> done) = 0;
  };
  using Sender = FenceGate::Sender;
  // With OK it must append before it returns. Otherwise the coordinator's error, or NO_LEADER to have the batch sent again. It must not
  // call the gate.
  using Proceed = std::function<void(const Status& verdict)>;

  // `partitions` outlives this.
  explicit TransactionGate(Partitions& partitions) : partitions_(partitions) {}

  // True if no append is waiting. An append that needs no enlistment may then bypass the gate.
  bool idle() const { return gates_.empty(); }
  // Calls `proceed` once, unless the group is forgotten: immediately if the transaction is open in the partition, or `id` is 0, and the
  // sender has no waiting append.
  void Admit(GroupId group, TransactionId id, const Sender& sender, Proceed proceed);
  // Call before the marker is appended.
  void OnMarker(GroupId group, TransactionId id);
  // Drops the waiting appends. Call when the replica closes.
  void Forget(GroupId group) { gates_.erase(group); }

 private:
  struct Waiting {
    TransactionId id;
    Sender sender;
    Proceed proceed;
  };
  struct Enlistment {
    uint64_t number = 0;  // tells its response from that to a forgotten request
    Term term;
    bool overtaken = false;  // by a marker
  };
  // Exists while an enlistment is in flight.
  struct Gate {
    std::map<TransactionId, Enlistment> enlistments;
    std::list<Waiting> waiting;
  };

  // Whether an earlier append of the sender is waiting.
  bool MustQueue(GroupId group, const Sender& sender) const;
  bool NeedsEnlistment(GroupId group, TransactionId id) const;
  void EnlistAndWait(GroupId group, Waiting append);
  void OnResponse(GroupId group, TransactionId id, uint64_t number, const Status& response);

  Partitions& partitions_;
  std::map<GroupId, Gate> gates_;
  uint64_t next_number_ = 1;
};

}  // namespace flotilla::broker
