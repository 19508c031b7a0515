#include "server/coordinator/transactions/transaction_store.h"

#include <algorithm>

#include "server/coordinator/transactions/limits.h"

namespace flotilla::transactions {
namespace {

std::string LiveRowId(const std::string& transactional_id) { return "i" + transactional_id; }
std::string LiveRowId(TransactionId id) { return "t" + std::to_string(id.value()); }

}  // namespace

// --- Views

const Transaction* TransactionStore::Find(TransactionId id) const {
  const auto found = transactions_.find(id);
  return found == transactions_.end() ? nullptr : &found->second;
}

const TransactionalIdRow* TransactionStore::Find(std::string_view transactional_id) const {
  const auto found = transactional_ids_.find(transactional_id);
  return found == transactional_ids_.end() ? nullptr : &found->second;
}

std::vector<const Transaction*> TransactionStore::Unfinished() const {
  std::vector<const Transaction*> unfinished;
  unfinished.reserve(open_.size() + awaiting_markers_.size());
  for (const auto& [deadline_ms, id] : open_) unfinished.push_back(Find(id));
  for (const TransactionId id : awaiting_markers_) unfinished.push_back(Find(id));
  return unfinished;
}

// --- Rows

void TransactionStore::Put(const TransactionalIdRow& row) {
  TransactionalIdRow& stored = transactional_ids_[row.transactional_id()];
  idle_.erase({stored.used_clock_ms(), row.transactional_id()});
  stored = row;
  if (row.state() != v1::TRANSACTION_STATE_ONGOING) idle_.emplace(row.used_clock_ms(), row.transactional_id());
}

void TransactionStore::Remove(const std::string& transactional_id) {
  const auto old = transactional_ids_.extract(transactional_id);
  if (!old.empty()) idle_.erase({old.mapped().used_clock_ms(), transactional_id});
}

void TransactionStore::Put(Transaction transaction) {
  const TransactionId id = transaction.id();
  Remove(id);
  if (transaction.open()) {
    open_.emplace(transaction.row.deadline_clock_ms(), id);
  } else if (transaction.awaits_markers()) {
    awaiting_markers_.insert(id);
  } else {
    complete_.emplace(transaction.row.completion_number(), id);
  }
  transactions_.emplace(id, std::move(transaction));
  // A replay evicts the same outcomes, so the eviction needs no record.
  if (complete_.size() <= limits::kOutcomesMax) return;
  const TransactionId oldest = complete_.begin()->second;
  Remove(oldest);
  live_.Remove(LiveRowId(oldest));
}

void TransactionStore::Remove(TransactionId id) {
  const auto old = transactions_.extract(id);
  if (old.empty()) return;
  open_.erase({old.mapped().row.deadline_clock_ms(), id});
  awaiting_markers_.erase(id);
  complete_.erase({old.mapped().row.completion_number(), id});
}

void TransactionStore::Apply(const TransactionChange& change) {
  for (const std::string& transactional_id : change.removed_transactional_ids()) Remove(transactional_id);
  for (const TransactionalIdRow& row : change.transactional_ids()) Put(row);
  for (const uint64_t id : change.removed_transactions()) Remove(TransactionId{id});
  for (const TransactionRow& row : change.transactions()) Put(DecodeTransaction(row));
  for (const internal::v1::TransactionParticipation& enlisted : change.enlisted()) {
    const auto found = transactions_.find(TransactionId{enlisted.transaction_id()});
    const std::optional<Participant> participant = DecodeParticipant(enlisted.participant());
    if (found != transactions_.end() && participant) found->second.participants.emplace(*participant, enlisted.participant().recovery());
  }
}

// --- Changes

void TransactionStore::Write(TransactionChange change) {
  Apply(change);
  for (const TransactionRow& row : change.transactions()) {
    if (const TransactionId id{row.transaction_id()}; awaiting_markers_.contains(id)) decided_.push_back(id);
  }
  WriteCompletions();
  Queue(std::move(change));
}

bool TransactionStore::Acknowledge(TransactionId id, const std::optional<Participant>& participant) {
  Transaction& transaction = transactions_.at(id);
  CHECK(transaction.awaits_markers());
  if (participant) transaction.participants.erase(*participant);
  if (!transaction.participants.empty()) return false;
  Complete(transaction);
  return true;
}

void TransactionStore::Complete(const Transaction& transaction) {
  if (transaction.orphaned()) {
    TransactionChange change;
    change.add_removed_transactions(transaction.id().value());
    return Write(std::move(change));
  }
  TransactionRow& row = *completions_.add_transactions();
  row = transaction.row;
  row.set_state(transaction.committed() ? v1::TRANSACTION_STATE_COMPLETE_COMMIT : v1::TRANSACTION_STATE_COMPLETE_ABORT);
  row.set_completion_number(complete_.empty() ? 1 : complete_.rbegin()->first + 1);
  Put(Transaction{.row = row});
  if (static_cast<size_t>(completions_.transactions_size()) >= limits::kStepRowsMax) WriteCompletions();
}

void TransactionStore::WriteCompletions() {
  if (!completions_.transactions().empty()) Queue(std::exchange(completions_, {}));
}

void TransactionStore::Queue(TransactionChange change) {
  written_clock_ms_ = clock_ms();
  change.set_clock_ms(written_clock_ms_);
  pending_.push_back(std::move(change));
}

void TransactionStore::AdvanceClock(MonotonicTime now) {
  if (clock_read_at_) clock_ += std::clamp<Duration>(now - *clock_read_at_, Duration::zero(), limits::kClockStepMax);
  clock_read_at_ = now;
}

// --- The log

Status TransactionStore::Replay(const v1::Record& record, coordinator::Position at) {
  TransactionChange change;
  if (!change.ParseFromString(record.value())) {
    return Status(Reason::kDataLoss, "the change of transactions at offset " + std::to_string(at.offset.value()) + " does not decode");
  }
  Apply(change);
  NoteRecord(change, at);
  written_clock_ms_ = change.clock_ms();
  clock_ = std::chrono::milliseconds(change.clock_ms());
  return {};
}

void TransactionStore::TakeRecords(coordinator::RecordWriter& out) {
  for (const TransactionChange& change : std::exchange(pending_, {})) AddRecord(change, out);
}

void TransactionStore::RewriteOverdue(coordinator::RecordWriter& out) {
  TransactionChange change;
  size_t bytes = 0;
  for (const RowKey& key : live_.Overdue(out.end())) {
    if (const auto* id = std::get_if<TransactionId>(&key)) {
      bytes += (*change.add_transactions() = EncodeTransaction(transactions_.at(*id))).ByteSizeLong();
    } else {
      bytes += (*change.add_transactional_ids() = transactional_ids_.at(std::get<std::string>(key))).ByteSizeLong();
    }
    // Enlistments make a row larger than it was when last written.
    if (bytes >= coordinator::kRewriteBytes) break;
  }
  if (bytes == 0) return;
  Queue(std::move(change));
  TakeRecords(out);
}

void TransactionStore::AddRecord(const TransactionChange& change, coordinator::RecordWriter& out) {
  NoteRecord(change, out.Add({}, change.SerializeAsString()));
}

// An enlistment needs no entry, because it follows its transaction's row in the log.
void TransactionStore::NoteRecord(const TransactionChange& change, coordinator::Position at) {
  for (const std::string& transactional_id : change.removed_transactional_ids()) live_.Remove(LiveRowId(transactional_id));
  for (const TransactionalIdRow& row : change.transactional_ids()) {
    live_.Put(LiveRowId(row.transactional_id()), row.transactional_id(), row.ByteSizeLong(), at);
  }
  for (const uint64_t id : change.removed_transactions()) live_.Remove(LiveRowId(TransactionId{id}));
  for (const TransactionRow& row : change.transactions()) {
    // The outcome may be evicted already.
    if (const TransactionId id{row.transaction_id()}; transactions_.contains(id)) live_.Put(LiveRowId(id), id, row.ByteSizeLong(), at);
  }
}

}  // namespace flotilla::transactions
