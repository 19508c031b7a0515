#include "server/coordinator/transactions/transaction_table.h"

#include <algorithm>
#include <utility>

#include "server/coordinator/transactions/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::transactions {
namespace {

constexpr v1::AbortReason kNotAborted = v1::ABORT_REASON_UNSPECIFIED;

template <typename Request>
bool IsCurrentProducer(const Request& request, const TransactionalIdRow& row) {
  return static_cast<uint64_t>(request.producer_id()) == row.producer_id() &&
         static_cast<uint32_t>(request.producer_epoch()) == row.producer_epoch();
}

bool IsPreviousProducer(const v1::InitTransactionsRequest& request, const TransactionalIdRow& row) {
  return row.previous_producer_id() != 0 && static_cast<uint64_t>(request.producer_id()) == row.previous_producer_id() &&
         static_cast<uint32_t>(request.producer_epoch()) == row.previous_producer_epoch();
}

template <typename Request>
Status ProducerFenced(const Request& request, const TransactionalIdRow* row) {
  const std::string why = row == nullptr       ? "is not known or has expired; call InitTransactions"
                          : row->awaits_init() ? "had a transaction aborted by the coordinator; call InitTransactions"
                                               : "has a newer producer; stop this one";
  return Refuse(Refusal::kFenced, "producer " + std::to_string(request.producer_id()) + " with epoch " +
                                      std::to_string(request.producer_epoch()) + " is fenced: transactional id " +
                                      Quoted(request.transactional_id()) + " " + why)
      .With("producer_id", std::to_string(request.producer_id()))
      .With("epoch", std::to_string(request.producer_epoch()));
}

Status UsedWith(std::string_view transactional_id, const std::string& call) {
  return WrongField("transactional_id", "transactional id " + Quoted(transactional_id) + " is used with " + call + "; choose another one");
}

Status Mismatch(std::string_view transactional_id, const std::string& what, const std::string& expected, const std::string& actual) {
  return Refuse(Refusal::kVersionMismatch, "the " + what + " of transactional id " + Quoted(transactional_id) + " is " + actual + ", not " +
                                               expected + "; read it again with GetTransaction")
      .With("expected", expected)
      .With("actual", actual);
}

Status CheckEpochCondition(const v1::InitTransactionsRequest& request, const TransactionalIdRow* row) {
  if (!request.expected_absent() && !request.has_expected_epoch()) return {};
  const std::string expected = request.expected_absent() ? "none" : std::to_string(request.expected_epoch());
  const std::string actual = row == nullptr ? "none" : std::to_string(row->producer_epoch());
  return expected == actual ? Status() : Mismatch(request.transactional_id(), "epoch", expected, actual);
}

Status ConcurrentTransactions(const TransactionalIdRow& row, const std::string& why) {
  return Refuse(Refusal::kConcurrentTransactions, "transaction " + std::to_string(row.transaction_id()) + " of transactional id " +
                                                      Quoted(row.transactional_id()) + " " + why)
      .With("transactional_id", row.transactional_id())
      .With("transaction_id", row.transaction_id());
}

Status TooManyParticipants(size_t count) {
  return Status(Reason::kLimitExceeded, "a transaction can include at most " + std::to_string(limits::kParticipantsMax) +
                                            " partitions and groups; use smaller transactions")
      .With("limit", limits::kParticipantsMax)
      .With("value", count);
}

// Returns the row of an epoch without transactions.
TransactionalIdRow WithoutTransactions(TransactionalIdRow row) {
  row.clear_transaction_id();
  row.clear_previous_transaction_id();
  row.set_state(v1::TRANSACTION_STATE_EMPTY);
  row.clear_abort_reason();
  row.clear_transaction_count();
  row.clear_abort_count();
  return row;
}

// The producer may continue after InitTransactions. The last epoch cannot be raised without a new producer id; `awaits_init` fences it.
void FenceProducer(TransactionalIdRow* row) {
  row->set_previous_producer_id(row->producer_id());
  row->set_previous_producer_epoch(row->producer_epoch());
  row->set_producer_epoch(std::min(row->producer_epoch() + 1, limits::kProducerEpochMax));
  row->set_awaits_init(true);
  row->clear_request_id();
}

// What a transactional id remembers of its last transaction.
Transaction LastTransactionOf(const TransactionalIdRow& id_row) {
  Transaction last;
  last.row.set_transaction_id(id_row.transaction_id());
  last.row.set_transactional_id(id_row.transactional_id());
  last.row.set_state(id_row.state());
  last.row.set_abort_reason(id_row.abort_reason());
  last.row.set_timeout_ms(id_row.timeout_ms());
  last.row.set_producer_id(id_row.producer_id());
  last.row.set_producer_epoch(id_row.awaits_init() ? id_row.previous_producer_epoch() : id_row.producer_epoch());
  last.row.set_user(id_row.user());
  return last;
}

}  // namespace

// --- Shared steps

TransactionId TransactionTable::NewTransactionId() {
  TransactionId id = MakeTransactionId(partition_, random_.Next());
  while (store_.Find(id) != nullptr) id = MakeTransactionId(partition_, random_.Next());
  return id;
}

Status TransactionTable::CheckRoomForTransaction() const {
  if (store_.awaiting_markers().size() < limits::kAwaitingMarkersMax) return {};
  return Status(Reason::kOverloaded, std::to_string(limits::kAwaitingMarkersMax) +
                                         " transactions of this coordinator wait for their markers; check `flotilla cluster health`");
}

Status TransactionTable::CheckRoomForTransactionalId() const {
  if (store_.transactional_ids().size() < limits::kTransactionalIdsMax || !store_.idle().empty()) return {};
  return Status(Reason::kLimitExceeded, "all " + std::to_string(limits::kTransactionalIdsMax) +
                                            " transactional ids of this coordinator have an open transaction; end some of them")
      .With("field", "transactional_id")
      .With("limit", limits::kTransactionalIdsMax);
}

void TransactionTable::AddTransactionalId(TransactionalIdRow row, Now now, TransactionChange* change) const {
  if (store_.transactional_ids().size() >= limits::kTransactionalIdsMax && store_.Find(row.transactional_id()) == nullptr) {
    CHECK(!store_.idle().empty());
    change->add_removed_transactional_ids(store_.idle().begin()->second);
  }
  row.set_used_clock_ms(store_.clock_ms());
  row.set_used_at_ms(now.wall_ms);
  *change->add_transactional_ids() = std::move(row);
}

TransactionChange TransactionTable::Decision(const Transaction& transaction, v1::AbortReason reason, Now now) const {
  CHECK(transaction.open());
  const bool commit = reason == kNotAborted;
  TransactionChange change;
  TransactionRow& row = *change.add_transactions() = EncodeTransaction(transaction);
  row.set_state(commit ? v1::TRANSACTION_STATE_PREPARE_COMMIT : v1::TRANSACTION_STATE_PREPARE_ABORT);
  row.set_abort_reason(reason);
  row.set_end_time_ms(now.wall_ms);
  const TransactionalIdRow* owner = store_.Find(row.transactional_id());
  if (owner == nullptr || owner->transaction_id() != row.transaction_id()) return change;
  TransactionalIdRow id_row = *owner;
  id_row.set_state(commit ? v1::TRANSACTION_STATE_COMPLETE_COMMIT : v1::TRANSACTION_STATE_COMPLETE_ABORT);
  id_row.set_abort_reason(reason);
  if (!commit) id_row.set_abort_count(id_row.abort_count() + 1);
  AddTransactionalId(std::move(id_row), now, &change);
  return change;
}

// --- Transactions of several calls

bool TransactionTable::NeedsProducerId(std::string_view transactional_id) const {
  const TransactionalIdRow* row = store_.Find(transactional_id);
  return row == nullptr || row->producer_epoch() >= limits::kProducerEpochMax;
}

Result<v1::TransactionalProducer> TransactionTable::Init(const v1::InitTransactionsRequest& request, uint64_t unused_producer_id,
                                                         const Client& client, Now now) {
  const std::string& name = request.transactional_id();
  const TransactionalIdRow* row = store_.Find(name);
  if (row != nullptr && row->producer_id() == 0) return UsedWith(name, "Commit");
  if (row != nullptr && !request.request_id().empty() && request.request_id() == row->request_id()) return *ProducerOf(name);
  FLOTILLA_RETURN_IF_ERROR(CheckEpochCondition(request, row));
  if (row == nullptr) FLOTILLA_RETURN_IF_ERROR(CheckRoomForTransactionalId());
  if (row == nullptr || request.producer_id() == 0 || IsCurrentProducer(request, *row)) {
    RaiseEpoch(request, unused_producer_id, client, now);
    return *ProducerOf(name);
  }
  if (!IsPreviousProducer(request, *row)) return ProducerFenced(request, row);
  // The producer repeats its call, or takes the epoch that the coordinator has raised for it.
  if (row->awaits_init()) {
    TransactionalIdRow taken = WithoutTransactions(*row);
    taken.set_awaits_init(false);
    taken.set_timeout_ms(request.timeout_ms());
    taken.set_request_id(request.request_id());
    TransactionChange change;
    AddTransactionalId(std::move(taken), now, &change);
    store_.Write(std::move(change));
  }
  return *ProducerOf(name);
}

void TransactionTable::RaiseEpoch(const v1::InitTransactionsRequest& request, uint64_t unused_producer_id, const Client& client, Now now) {
  const TransactionalIdRow* old = store_.Find(request.transactional_id());
  const bool new_producer = NeedsProducerId(request.transactional_id());
  CHECK(!new_producer || unused_producer_id != 0);
  TransactionalIdRow row;
  row.set_transactional_id(request.transactional_id());
  row.set_producer_id(new_producer ? unused_producer_id : old->producer_id());
  row.set_producer_epoch(new_producer ? 0 : old->producer_epoch() + 1);
  row.set_previous_producer_id(static_cast<uint64_t>(request.producer_id()));
  row.set_previous_producer_epoch(static_cast<uint32_t>(request.producer_epoch()));
  row.set_timeout_ms(request.timeout_ms());
  row.set_state(v1::TRANSACTION_STATE_EMPTY);
  row.set_request_id(request.request_id());
  row.set_user(client.user);

  TransactionChange change;
  const Transaction* last = old == nullptr ? nullptr : store_.Find(TransactionId{old->transaction_id()});
  if (last != nullptr && last->open()) {
    change = Decision(*last, v1::ABORT_REASON_FENCED, now);
    change.clear_transactional_ids();
  }
  AddTransactionalId(std::move(row), now, &change);
  store_.Write(std::move(change));
}

Result<v1::TransactionalProducer> TransactionTable::Begin(const v1::BeginRequest& request, const Client& client, Now now) {
  const std::string& name = request.transactional_id();
  const TransactionalIdRow* owner = store_.Find(name);
  if (owner != nullptr && owner->producer_id() == 0) return UsedWith(name, "Commit");
  if (owner == nullptr || owner->awaits_init() || !IsCurrentProducer(request, *owner)) return ProducerFenced(request, owner);
  const auto previous = static_cast<uint64_t>(request.previous_transaction_id());
  const bool open = owner->state() == v1::TRANSACTION_STATE_ONGOING;
  if (open && previous == owner->previous_transaction_id()) return *ProducerOf(name);
  if (previous != owner->transaction_id()) {
    return Mismatch(name, "last transaction", std::to_string(previous), std::to_string(owner->transaction_id()));
  }
  if (open) return ConcurrentTransactions(*owner, "is still open; end it first");
  // Until its marker arrives, a partition accepts writes for the previous transaction.
  if (const Transaction* last = store_.Find(TransactionId{previous}); last != nullptr && last->awaits_markers()) {
    return ConcurrentTransactions(*owner, "still waits for its markers; retry shortly");
  }
  FLOTILLA_RETURN_IF_ERROR(CheckRoomForTransaction());

  store_.AdvanceClock(now.monotonic);
  TransactionChange change;
  TransactionRow& row = *change.add_transactions();
  row.set_transaction_id(NewTransactionId().value());
  row.set_transactional_id(name);
  row.set_state(v1::TRANSACTION_STATE_ONGOING);
  row.set_deadline_clock_ms(store_.clock_ms() + owner->timeout_ms());
  row.set_timeout_ms(owner->timeout_ms());
  row.set_start_time_ms(now.wall_ms);
  row.set_producer_id(owner->producer_id());
  row.set_producer_epoch(owner->producer_epoch());
  row.set_user(client.user);
  row.set_address(client.address);

  TransactionalIdRow id_row = *owner;
  id_row.set_previous_transaction_id(previous);
  id_row.set_transaction_id(row.transaction_id());
  id_row.set_state(v1::TRANSACTION_STATE_ONGOING);
  id_row.clear_abort_reason();
  id_row.set_transaction_count(id_row.transaction_count() + 1);
  id_row.set_user(client.user);
  AddTransactionalId(std::move(id_row), now, &change);
  store_.Write(std::move(change));
  return *ProducerOf(name);
}

Status TransactionTable::Enlist(TransactionId id, const Participant& participant, uint64_t recovery) {
  const Transaction* transaction = store_.Find(id);
  if (transaction != nullptr && !transaction->open()) return TransactionEnded(*transaction);
  if (transaction == nullptr || transaction->single_call()) return TransactionEnded(id);
  const size_t count = transaction->participants.size() + (transaction->participants.contains(participant) ? 0 : 1);
  if (count > limits::kParticipantsMax) return TooManyParticipants(count);
  TransactionChange change;
  internal::v1::TransactionParticipation& enlisted = *change.add_enlisted();
  enlisted.set_transaction_id(id.value());
  *enlisted.mutable_participant() = EncodeParticipant(participant, recovery);
  store_.Write(std::move(change));
  return {};
}

Status TransactionTable::End(const v1::EndRequest& request, Now now) {
  FLOTILLA_ASSIGN_OR_RETURN(const Transaction transaction,
                            Lookup(request.transactional_id(), TransactionId{static_cast<uint64_t>(request.transaction_id())}));
  if (transaction.single_call()) return UsedWith(request.transactional_id(), "Commit");
  if (!transaction.open()) return transaction.committed() == request.commit() ? Status() : TransactionEnded(transaction);
  store_.Write(Decision(transaction, request.commit() ? kNotAborted : v1::ABORT_REASON_REQUESTED, now));
  return {};
}

void TransactionTable::Abort(TransactionId id, v1::AbortReason reason, Now now) {
  CHECK_NE(reason, kNotAborted);
  const Transaction* transaction = store_.Find(id);
  if (transaction == nullptr || !transaction->open()) return;
  TransactionChange change = Decision(*transaction, reason, now);
  for (TransactionalIdRow& owner : *change.mutable_transactional_ids()) FenceProducer(&owner);
  store_.Write(std::move(change));
}

// --- Commit

Result<std::optional<TransactionId>> TransactionTable::CheckSequence(const CommitSequence& commit) const {
  const TransactionalIdRow* row = store_.Find(commit.transactional_id);
  if (row == nullptr) FLOTILLA_RETURN_IF_ERROR(CheckRoomForTransactionalId());
  if (row != nullptr && row->producer_id() != 0) return UsedWith(commit.transactional_id, "InitTransactions");
  if (row == nullptr || commit.sequence > row->sequence()) return std::optional<TransactionId>();
  if (commit.sequence == row->sequence()) return std::optional(TransactionId{row->transaction_id()});
  return Refuse(Refusal::kOutOfOrder, "sequence " + std::to_string(commit.sequence) + " is below " + std::to_string(row->sequence()) +
                                          ", the last one of transactional id " + Quoted(commit.transactional_id) + "; use a larger one")
      .With("expected", row->sequence() + 1)
      .With("actual", commit.sequence);
}

Result<TransactionId> TransactionTable::BeginCommit(Transaction transaction, Now now) {
  if (transaction.participants.size() > limits::kParticipantsMax) return TooManyParticipants(transaction.participants.size());
  FLOTILLA_RETURN_IF_ERROR(CheckRoomForTransaction());
  store_.AdvanceClock(now.monotonic);
  const TransactionId id = NewTransactionId();
  transaction.row.set_transaction_id(id.value());
  transaction.row.set_state(v1::TRANSACTION_STATE_ONGOING);
  transaction.row.set_deadline_clock_ms(store_.clock_ms() + transaction.row.timeout_ms());
  transaction.row.set_start_time_ms(now.wall_ms);
  store_.AddInMemory(std::move(transaction));
  return id;
}

void TransactionTable::DecideCommit(TransactionId id, const std::optional<CommitSequence>& commit, const Client& client, Now now) {
  const bool has_writes = id != TransactionId{};
  if (!has_writes && !commit) return;
  TransactionChange change = has_writes ? Decision(*store_.Find(id), kNotAborted, now) : TransactionChange();
  if (commit) {
    const TransactionalIdRow* old = store_.Find(commit->transactional_id);
    TransactionalIdRow row;
    row.set_transactional_id(commit->transactional_id);
    row.set_sequence(commit->sequence);
    row.set_transaction_id(id.value());
    row.set_state(has_writes ? v1::TRANSACTION_STATE_COMPLETE_COMMIT : v1::TRANSACTION_STATE_EMPTY);
    row.set_transaction_count((old == nullptr ? 0 : old->transaction_count()) + (has_writes ? 1 : 0));
    row.set_user(client.user);
    AddTransactionalId(std::move(row), now, &change);
  }
  store_.Write(std::move(change));
}

// --- Recovery and time

std::optional<TransactionMarker> TransactionTable::OnReported(TransactionId id, const Participant& participant, Now now) {
  if (const Transaction* known = store_.Find(id)) {
    if (known->open() || known->participants.contains(participant)) return std::nullopt;
    return known->marker();
  }
  // The abort is written, because a decision from before the last load may still be in flight. Only one of the two appends can succeed.
  TransactionChange change;
  TransactionRow& row = *change.add_transactions();
  row.set_transaction_id(id.value());
  row.set_state(v1::TRANSACTION_STATE_PREPARE_ABORT);
  row.set_abort_reason(v1::ABORT_REASON_ORPHANED);
  row.set_end_time_ms(now.wall_ms);
  *row.add_participants() = EncodeParticipant(participant, 0);
  store_.Write(std::move(change));
  return std::nullopt;
}

void TransactionTable::OnLoaded(Now now) {
  store_.AdvanceClock(now.monotonic);
  // A cluster that has never had a transaction writes nothing. If the load missed the very first decision, a report reveals it.
  if (!store_.empty()) store_.Write({});
}

void TransactionTable::Tick(Now now) {
  store_.AdvanceClock(now.monotonic);
  const auto& open = store_.open();
  for (size_t count = 0; count < limits::kStepRowsMax && !open.empty() && open.begin()->first <= store_.clock_ms(); ++count) {
    Abort(open.begin()->second, v1::ABORT_REASON_TIMEOUT, now);
  }
  ExpireTransactionalIds();
  store_.WriteCompletions();
  const bool has_open_producer = store_.idle().size() < store_.transactional_ids().size();
  const std::chrono::milliseconds interval = has_open_producer ? limits::kClockWriteInterval : limits::kIdleClockWriteInterval;
  if (!store_.transactional_ids().empty() && store_.clock_ms() - store_.written_clock_ms() >= interval.count()) store_.Write({});
}

void TransactionTable::ExpireTransactionalIds() {
  const int64_t used_until_ms = store_.clock_ms() - limits::kTransactionalIdExpiry.count();
  TransactionChange change;
  for (const auto& [used_ms, name] : store_.idle()) {
    if (used_ms > used_until_ms || static_cast<size_t>(change.removed_transactional_ids_size()) == limits::kStepRowsMax) break;
    change.add_removed_transactional_ids(name);
  }
  if (!change.removed_transactional_ids().empty()) store_.Write(std::move(change));
}

// --- Views

Result<Transaction> TransactionTable::Lookup(std::string_view transactional_id, TransactionId id) const {
  const TransactionalIdRow* owner = store_.Find(transactional_id);
  const TransactionId wanted = id == TransactionId{} && owner != nullptr ? TransactionId{owner->transaction_id()} : id;
  const Transaction* known = store_.Find(wanted);
  if (known != nullptr && !known->orphaned() && (transactional_id.empty() || known->row.transactional_id() == transactional_id)) {
    return *known;
  }
  if (owner != nullptr && owner->transaction_id() == wanted.value()) return LastTransactionOf(*owner);
  return TransactionNotFound(transactional_id, id);
}

std::optional<v1::TransactionalProducer> TransactionTable::ProducerOf(std::string_view transactional_id) const {
  const TransactionalIdRow* stored = store_.Find(transactional_id);
  if (stored == nullptr) return std::nullopt;
  // The row keeps the transaction that the coordinator aborted, but that belongs to the previous epoch.
  const TransactionalIdRow row = stored->awaits_init() ? WithoutTransactions(*stored) : *stored;
  const Transaction* last = store_.Find(TransactionId{row.transaction_id()});
  v1::TransactionalProducer producer;
  producer.set_transactional_id(row.transactional_id());
  producer.set_producer_id(static_cast<int64_t>(row.producer_id()));
  producer.set_producer_epoch(static_cast<int32_t>(row.producer_epoch()));
  producer.set_timeout_ms(row.timeout_ms());
  producer.set_transaction_id(static_cast<int64_t>(row.transaction_id()));
  producer.set_state(last != nullptr && !last->orphaned() ? last->row.state() : row.state());
  producer.set_transaction_count(static_cast<int64_t>(row.transaction_count()));
  producer.set_abort_count(static_cast<int64_t>(row.abort_count()));
  producer.set_awaits_init(row.awaits_init());
  producer.set_sequence(static_cast<int64_t>(row.sequence()));
  return producer;
}

}  // namespace flotilla::transactions
