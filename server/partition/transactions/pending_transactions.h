// The transactions that a leader's unapplied proposals open or end. Like PendingBatches, it is dropped with the leadership.
#pragma once

#include <cstddef>
#include <map>

#include "server/partition/transactions/transaction_index.h"

namespace flotilla::partition {

class PendingTransactions {
 public:
  // As in TransactionIndex, as if all proposals were applied.
  bool IsOpen(const TransactionIndex& applied, TransactionId id) const;
  size_t OpenCount(const TransactionIndex& applied) const;

  // The entry was proposed at `index`.
  void AddBatch(TransactionId id, LogIndex index) { last_[id] = {.index = index, .open = true}; }
  void AddMarker(TransactionId id, LogIndex index) { last_[id] = {.index = index, .open = false}; }
  void AppliedTo(LogIndex index);
  void Clear() { last_.clear(); }

 private:
  struct Proposed {
    LogIndex index;
    bool open = false;
  };
  std::map<TransactionId, Proposed> last_;  // the last proposal of each transaction
};

}  // namespace flotilla::partition
