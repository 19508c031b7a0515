// The rules of one transaction coordinator. The errors are those of transaction.proto.
//
//   Result<v1::TransactionalProducer> producer = table.Begin(request, client, now);
//   ... participants enlist ...  table.End(request, now);
//   ... once that is committed, for each of store().TakeDecided(): write the markers, and store().Acknowledge each ...
//
// A decision and its transactional id share one record. Callers respond, and write markers, only after the runtime has committed the
// change.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/coordinator/transactions/transaction_store.h"
#include "storage/base/clock.h"
#include "storage/base/random.h"

namespace flotilla::transactions {

struct Now {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
};

// Who began a transaction.
struct Client {
  std::string user;
  std::string address;
};

// What makes the retry of a Commit without a group safe.
struct CommitSequence {
  std::string transactional_id;
  uint64_t sequence = 0;
};

class TransactionTable {
 public:
  // `partition`: of system/coordinators.
  TransactionTable(uint32_t partition, Random random, const coordinator::Slack& slack)
      : partition_(partition), random_(random), store_(slack) {}

  TransactionStore& store() { return store_; }
  const TransactionStore& store() const { return store_; }

  // --- transactions of several calls
  // Whether Init needs an unused producer id: the transactional id is new, or its epochs are used up.
  bool NeedsProducerId(std::string_view transactional_id) const;
  // The request's `timeout_ms` is positive.
  Result<v1::TransactionalProducer> Init(const v1::InitTransactionsRequest& request, uint64_t unused_producer_id, const Client& client,
                                         Now now);
  // CONCURRENT_TRANSACTIONS until the previous transaction is complete.
  Result<v1::TransactionalProducer> Begin(const v1::BeginRequest& request, const Client& client, Now now);
  // Always writes, even for a known participant, so that a deposed coordinator cannot accept. TRANSACTION_ENDED, LIMIT_EXCEEDED.
  Status Enlist(TransactionId id, const Participant& participant, uint64_t recovery);
  Status End(const v1::EndRequest& request, Now now);
  // Aborts the transaction if it is open, and raises its producer's epoch.
  void Abort(TransactionId id, v1::AbortReason reason, Now now);

  // --- Commit. Its transaction is only in memory until it is decided.
  // Returns the transaction that has committed this sequence, which is 0 if it had no writes. Nothing: the sequence may be committed.
  Result<std::optional<TransactionId>> CheckSequence(const CommitSequence& commit) const;
  // `transaction` has the participants, the client and the timeout. LIMIT_EXCEEDED, OVERLOADED.
  Result<TransactionId> BeginCommit(Transaction transaction, Now now);
  // Commits the open transaction, unless `id` is 0, and stores the sequence. Requires that CheckSequence has just accepted it.
  void DecideCommit(TransactionId id, const std::optional<CommitSequence>& commit, const Client& client, Now now);

  // --- recovery and time
  // The participant has the transaction open. An unknown transaction is aborted. Returns the marker that the participant needs and would
  // not get otherwise.
  std::optional<TransactionMarker> OnReported(TransactionId id, const Participant& participant, Now now);
  // Call after the log is replayed. Starts the clock and writes a record, whose append fails if the load missed an earlier write.
  void OnLoaded(Now now);
  // Advances the clock, aborts the transactions that have timed out, and expires transactional ids.
  void Tick(Now now);

  // --- views
  // Returns the transaction `id`, or the last one of `transactional_id`, which may be EMPTY. If both are given, they must belong together.
  Result<Transaction> Lookup(std::string_view transactional_id, TransactionId id) const;
  // Nothing: the transactional id is not known.
  std::optional<v1::TransactionalProducer> ProducerOf(std::string_view transactional_id) const;

 private:
  TransactionId NewTransactionId();
  Status CheckRoomForTransaction() const;
  Status CheckRoomForTransactionalId() const;
  // Adds the row to the change. If the row is new and the limit is reached, the longest idle transactional id expires.
  void AddTransactionalId(TransactionalIdRow row, Now now, TransactionChange* change) const;
  // Returns the change that decides an open transaction. `reason` is UNSPECIFIED for a commit.
  TransactionChange Decision(const Transaction& transaction, v1::AbortReason reason, Now now) const;
  // Gives the transactional id a new epoch, and aborts its open transaction.
  void RaiseEpoch(const v1::InitTransactionsRequest& request, uint64_t unused_producer_id, const Client& client, Now now);
  void ExpireTransactionalIds();

  const uint32_t partition_;
  Random random_;
  TransactionStore store_;
};

}  // namespace flotilla::transactions
