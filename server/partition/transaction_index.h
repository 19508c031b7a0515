// The open and aborted transactions of a partition, derived from its applied batches and markers. All replicas have the same.
//
//   const AbortedTransactions aborted = machine.transactions().AbortedIn(first, machine.last_stable_offset());
//   ... on any thread: if (aborted.Contains(header.transaction, base_offset)) skip the batch ...
//
// Open transactions are part of the checkpoint. Aborted ones are rows, which are rebuilt from the markers, and are also kept in memory.
// They are dropped once the log start offset or the compaction point has passed them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/transaction_types.h"
#include "storage/base/ids.h"

namespace flotilla::partition {

struct OpenTransaction {
  TransactionId id;
  Offset first_offset;
  // Of its first batch.
  int64_t append_timestamp_ms = 0;
  uint64_t producer_id = 0;  // 0: none
  bool operator==(const OpenTransaction&) const = default;
};

// The transaction's batches in [first_offset, end_offset) are aborted. A delayed batch of a Commit reopens its transaction, so an id can
// have several ranges.
struct AbortedRange {
  TransactionId id;
  Offset first_offset;
  Offset end_offset;  // the log end offset at the marker
  bool operator==(const AbortedRange&) const = default;
};

// A copy of some aborted ranges, which a reader thread can use.
class AbortedTransactions {
 public:
  AbortedTransactions() = default;
  explicit AbortedTransactions(std::vector<AbortedRange> ranges);

  // Whether the batch of this transaction at `offset` is aborted. False for id 0.
  bool Contains(TransactionId id, Offset offset) const;
  bool empty() const { return ranges_.empty(); }

 private:
  std::vector<AbortedRange> ranges_;
};

class TransactionIndex {
 public:
  // Sorted by first offset.
  std::vector<OpenTransaction> Open() const;
  std::optional<OpenTransaction> OldestOpen() const;
  size_t open_count() const;

  // The aborted ranges that overlap [first, end). Complete if `end` is not above the last stable offset.
  AbortedTransactions AbortedIn(Offset first, Offset end) const;
  // As AbortedTransactions::Contains, without a copy.
  bool IsAborted(TransactionId id, Offset offset) const;
  size_t aborted_count() const;
};

}  // namespace flotilla::partition
