// The open and aborted transactions of a partition, derived from its applied batches and markers. All replicas have the same.
//
//   const AbortedTransactions aborted = machine.transactions().AbortedIn(first, machine.last_stable_offset());
//   ... on any thread: if (aborted.Contains(header.transaction, base_offset)) skip the batch ...
//
// Open transactions are part of the checkpoint. Aborted ones are rows, and are also kept in memory. They are dropped once the log start
// offset or the compaction point has passed them.
//
// After a snapshot the index starts empty, and is rebuilt as the log is replayed. That is complete, because the log is never truncated past
// the first batch of an open transaction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/transaction_types.h"
#include "storage/base/coding.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/log/log_store.h"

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

// By id, then by end offset.
struct AbortedRangeOrder {
  bool operator()(const AbortedRange& a, const AbortedRange& b) const;
};

// The key prefix of their rows.
inline constexpr std::string_view kAbortedRows = "a:";

// A copy of some aborted ranges, which a reader thread can use.
class AbortedTransactions {
 public:
  AbortedTransactions() = default;
  explicit AbortedTransactions(std::vector<AbortedRange> ranges);

  // Whether the batch of this transaction at `offset` is aborted. False for id 0.
  bool Contains(TransactionId id, Offset offset) const;
  bool empty() const { return ranges_.empty(); }
  bool operator==(const AbortedTransactions&) const = default;

 private:
  std::vector<AbortedRange> ranges_;  // in AbortedRangeOrder
};

class TransactionIndex {
 public:
  // Sorted by first offset.
  std::vector<OpenTransaction> Open() const;
  std::optional<OpenTransaction> OldestOpen() const;
  size_t open_count() const;
  bool IsOpen(TransactionId id) const { return first_offsets_.contains(id); }
  // The producer ids of the open transactions.
  const std::multiset<uint64_t>& producers() const { return producers_; }

  // The aborted ranges that overlap [first, end). Complete if `end` is not above the last stable offset.
  AbortedTransactions AbortedIn(Offset first, Offset end) const;
  // As AbortedTransactions::Contains, without a copy.
  bool IsAborted(TransactionId id, Offset offset) const;

  // Whether the partition has ever had a transactional batch. Until then the index stores nothing.
  bool used() const { return used_; }
  void MarkUsed() { used_ = true; }

  // --- entries, as they are applied
  // Opens the batch's transaction unless it is open.
  void ApplyBatch(const OpenTransaction& batch);
  // Does nothing if the transaction is not open. `end_offset`: the log end offset at the marker.
  void ApplyMarker(const TransactionMarker& marker, Offset end_offset);
  // Drops the aborted ranges that end at or before `offset`.
  void DropAbortedBefore(Offset offset);

  // --- the rows of aborted ranges
  // Appends the rows of new ranges. They must be written no later than the next checkpoint.
  void WriteRows(std::vector<storage::StateWrite>* rows);
  // Appends deletes for dropped ranges. Call it only with a checkpoint, because a restart from an older one needs those rows.
  void DeleteDroppedRows(std::vector<storage::StateWrite>* rows);
  // Blocks on disk reads. Rows that are newer than the checkpoint do no harm. CORRUPT_MESSAGE, or the store's error.
  Status LoadRows(const storage::LogReader& store, GroupId group);

  // --- the open transactions in a checkpoint. Grammar: README.md.
  void EncodeTo(std::string* out) const;
  size_t encoded_bytes() const;
  // CORRUPT_MESSAGE.
  static Result<TransactionIndex> Decode(ByteReader* in);

 private:
  std::vector<AbortedRange>::const_iterator FirstEndingAfter(Offset offset) const;
  // False: the range is known already.
  bool AddAborted(const AbortedRange& range);

  bool used_ = false;
  std::map<Offset, OpenTransaction> open_;  // by first offset
  std::map<TransactionId, Offset> first_offsets_;
  std::multiset<uint64_t> producers_;

  std::vector<AbortedRange> aborted_;  // by end offset
  std::set<AbortedRange, AbortedRangeOrder> aborted_by_id_;
  uint64_t longest_range_ = 0;  // in offsets; bounds the search in AbortedIn
  std::vector<AbortedRange> unwritten_;
  std::vector<AbortedRange> dropped_;  // their rows still exist
};

}  // namespace flotilla::partition
