// The transactional ids and transactions of one coordinator with their indexes, as a kind of state. It has no rules; see TransactionTable.
//
// A record is a TransactionChange. A change applies here at once, but a client may see it only after its record is committed.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "server/coordinator/runtime/kind.h"
#include "server/coordinator/transactions/transaction.h"
#include "storage/base/clock.h"

namespace flotilla::transactions {

class TransactionStore final : public coordinator::Kind {
 public:
  explicit TransactionStore(const coordinator::Slack& slack) : slack_(slack), live_(slack) {}

  // --- views. Null: not known. The next change may invalidate pointers.
  const Transaction* Find(TransactionId id) const;
  const TransactionalIdRow* Find(std::string_view transactional_id) const;
  const std::map<std::string, TransactionalIdRow, std::less<>>& transactional_ids() const { return transactional_ids_; }
  // The transactional ids without an open transaction, by the clock of their last use.
  const std::set<std::pair<int64_t, std::string>>& idle() const { return idle_; }
  // The open transactions, by deadline.
  const std::set<std::pair<int64_t, TransactionId>>& open() const { return open_; }
  const std::set<TransactionId>& awaiting_markers() const { return awaiting_markers_; }
  // The open transactions and those that await markers.
  std::vector<const Transaction*> Unfinished() const;
  bool empty() const { return transactional_ids_.empty() && transactions_.empty(); }

  // --- changes
  // Applies the change, and queues it as one record.
  void Write(TransactionChange change);
  // Adds an open transaction that is not written.
  void AddInMemory(Transaction transaction) { Put(std::move(transaction)); }
  // The participant has its marker, and after the last one the transaction is complete. Returns whether it is.
  //
  // The completion is written with the next change, so that it never delays a decision. If it is lost, the markers are written again.
  bool Acknowledge(TransactionId id, const std::optional<Participant>& participant);
  void WriteCompletions();
  // Whether records wait for TakeRecords.
  bool changed() const { return !pending_.empty(); }
  // Returns the transactions that were decided since the last call.
  std::vector<TransactionId> TakeDecided() { return std::exchange(decided_, {}); }

  // --- time
  // The total time for which the coordinator has had a leader.
  int64_t clock_ms() const { return std::chrono::duration_cast<std::chrono::milliseconds>(clock_).count(); }
  int64_t written_clock_ms() const { return written_clock_ms_; }
  void AdvanceClock(MonotonicTime now);

  // --- the log
  std::string_view tag() const override { return "transactions"; }
  Status Replay(const v1::Record& record, coordinator::Position at) override;
  void TakeRecords(coordinator::RecordWriter& out) override;
  void RewriteOverdue(coordinator::RecordWriter& out) override;
  std::optional<Offset> OldestNeeded() const override { return live_.oldest(); }
  void Reset() override { *this = TransactionStore(slack_); }

 private:
  using RowKey = std::variant<std::string, TransactionId>;

  void Apply(const TransactionChange& change);
  void Put(const TransactionalIdRow& row);
  void Put(Transaction transaction);
  void Remove(const std::string& transactional_id);
  void Remove(TransactionId id);
  void Complete(const Transaction& transaction);
  void Queue(TransactionChange change);
  void AddRecord(const TransactionChange& change, coordinator::RecordWriter& out);
  // The record at `at` has this change.
  void NoteRecord(const TransactionChange& change, coordinator::Position at);

  coordinator::Slack slack_;
  std::map<std::string, TransactionalIdRow, std::less<>> transactional_ids_;
  std::set<std::pair<int64_t, std::string>> idle_;
  std::map<TransactionId, Transaction> transactions_;
  // Each transaction is in exactly one of these three.
  std::set<std::pair<int64_t, TransactionId>> open_;
  std::set<TransactionId> awaiting_markers_;
  std::set<std::pair<uint64_t, TransactionId>> complete_;  // by completion number

  coordinator::LiveRows<RowKey> live_;
  std::vector<TransactionChange> pending_;
  TransactionChange completions_;  // applied, and not yet in `pending_`
  std::vector<TransactionId> decided_;
  Duration clock_{};
  int64_t written_clock_ms_ = 0;
  std::optional<MonotonicTime> clock_read_at_;
};

}  // namespace flotilla::transactions
