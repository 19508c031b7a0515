// The transactions of one coordinator, as a kind of state.
//
//   Result<v1::TransactionalProducer> producer = table.Begin(request, client, now);
//   ... participants enlist ...  table.End(request, now);  ... once that is committed: write the markers ...  table.Complete(id);
//
// A record is a TransactionChange. A decision and its transactional id share one record. Callers respond, and write markers, only after the
// runtime has committed the change.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/internal/v1/transaction_state.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/coordinator/runtime/kind.h"
#include "server/transaction_types.h"
#include "storage/base/clock.h"
#include "storage/base/random.h"

namespace flotilla::transactions {

using Participant = internal::v1::TransactionParticipant;
using internal::v1::TransactionalIdRow;
using internal::v1::TransactionRow;

struct Now {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
};

// Who began a transaction.
struct Client {
  std::string user;
  std::string address;
};

class TransactionTable final : public coordinator::Kind {
 public:
  // `partition`: of system/coordinators.
  TransactionTable(uint32_t partition, Random random, const coordinator::Slack& slack);

  // --- transactions of several calls; the errors are those of transaction.proto
  // Whether Init needs an unused producer id: the transactional id is new, or its epochs are used up.
  bool NeedsProducerId(std::string_view transactional_id) const;
  Result<v1::TransactionalProducer> Init(const v1::InitTransactionsRequest& request, uint64_t unused_producer_id, const Client& client,
                                         Now now);
  // CONCURRENT_TRANSACTIONS until the previous transaction is complete.
  Result<v1::TransactionalProducer> Begin(const v1::BeginRequest& request, const Client& client, Now now);
  // Always writes, even for a known participant, so that a deposed coordinator cannot accept. TRANSACTION_ENDED, LIMIT_EXCEEDED.
  Status Enlist(TransactionId id, const Participant& participant);
  Status End(const v1::EndRequest& request, Now now);
  // Aborts an open transaction, and raises its producer's epoch.
  Status Abort(TransactionId id, v1::AbortReason reason, Now now);

  // --- Commit. Its transaction is only in memory until it is decided.
  // `row` has the participants and the client. Returns a new id.
  TransactionId BeginCommit(TransactionRow row, Now now);
  // Commits, and stores `sequence` if the transaction has a transactional id. TRANSACTION_ENDED: it was aborted meanwhile.
  Status DecideCommit(TransactionId id, uint64_t sequence, Now now);

  // --- markers
  // The decided transactions that are not complete.
  std::vector<TransactionId> AwaitingMarkers() const;
  // All markers are written. Only the outcome is kept.
  void Complete(TransactionId id);
  // The participant has the transaction open. An unknown transaction is aborted. A complete one needs its marker there again.
  void OnReported(TransactionId id, const Participant& participant, Now now);

  // --- time
  // Call after the log is replayed. Starts the clock and writes a record, whose append fails if the load missed an earlier write.
  void OnLoaded(Now now);
  // Advances the clock, aborts the transactions that have timed out, and expires transactional ids.
  void Tick(Now now);

  // --- views. Null: not known.
  const TransactionRow* Find(TransactionId id) const;
  const TransactionalIdRow* Find(std::string_view transactional_id) const;
  bool changed() const;

  std::string_view tag() const override { return "transactions"; }
  Status Replay(const v1::Record& record, coordinator::Position at) override;
  void TakeRecords(coordinator::RecordWriter& out) override;
  void RewriteOverdue(coordinator::RecordWriter& out) override;
  std::optional<Offset> OldestNeeded() const override;
  void Reset() override;
};

}  // namespace flotilla::transactions
