// The pending offsets of one consumer group: the offsets that its open transactions commit if their markers say so.
//
// A transaction is open here from its first offsets until its marker. It stays open if a reset drops all its offsets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "server/coordinator/groups/poll_token.h"
#include "server/transaction_types.h"

namespace flotilla::groups {

struct PendingOffset {
  Offset next;
  std::string metadata = {};
  std::optional<int32_t> leader_epoch = {};
};

class PendingOffsets {
 public:
  using Offsets = std::map<PartitionId, PendingOffset>;
  struct Transaction {
    int64_t start_time_ms = 0;
    Offsets offsets = {};
  };
  struct Largest {
    Offset next;
    TransactionId transaction;
  };

  // Opens the transaction if necessary. An offset below the transaction's pending one is ignored, because its call was delayed. An equal
  // offset replaces the metadata.
  void Add(TransactionId id, const Offsets& offsets, int64_t wall_ms);
  // An upper bound of the bytes of all rows after that Add.
  size_t BytesWith(TransactionId id, const Offsets& offsets) const;
  // Closes the transaction and returns its offsets. Counts as a change even if the transaction was not open.
  Offsets Close(TransactionId id);
  // Drops the partition's offsets from all transactions.
  void Drop(const PartitionId& partition);

  bool empty() const { return transactions_.empty(); }
  const std::map<TransactionId, Transaction>& transactions() const { return transactions_; }
  bool Contains(const PartitionId& partition) const;
  // The largest pending offset of each partition.
  std::map<PartitionId, Largest> ByPartition() const;

  // --- rows
  bool changed() const { return !changed_.empty(); }
  // Returns the transactions that were opened, changed or closed since the last call. With `everything`: all open ones.
  std::set<TransactionId> TakeChanged(bool everything);
  // Replay does not count as a change.
  void Restore(TransactionId id, Transaction transaction) { transactions_[id] = std::move(transaction); }
  void Forget(TransactionId id) { transactions_.erase(id); }

 private:
  std::map<TransactionId, Transaction> transactions_;
  std::set<TransactionId> changed_;
};

}  // namespace flotilla::groups
