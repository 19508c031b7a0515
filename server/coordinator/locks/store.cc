#include "server/coordinator/locks/store.h"

#include <algorithm>

#include "server/coordinator/locks/checks.h"

namespace flotilla::locks {
namespace {

// A longer step means that the process was paused or its clock jumped. No client could renew meanwhile, so the excess does not count.
constexpr Duration kClockStepMax = std::chrono::milliseconds(500);

std::string IdentityOf(const PathRow& row) {
  switch (row.row_case()) {
    case PathRow::kSession: return "s" + row.session().id();
    case PathRow::kClaim: return "c" + std::to_string(row.claim().place());
    case PathRow::kKey: return "k" + row.key().entry().key();
    case PathRow::kReceipt: return "r" + row.receipt().id();
    case PathRow::ROW_NOT_SET: break;
  }
  return {};
}

}  // namespace

void Store::Apply(const Shared<PathRow>& row, bool rewritten) {
  rows_.Apply(row);
  decision_rows_.push_back(row);
  if (row->has_key() && !rewritten) history_.Add({row, &row->key().entry()});
}

Status Store::Replay(const v1::Record& record, coordinator::Position at) {
  PathChange change;
  if (!change.ParseFromString(record.value())) {
    return Status(Reason::kDataLoss, "the change of locks or keys at offset " + std::to_string(at.offset.value()) + " does not decode");
  }
  // The log was trimmed here, or revisions were skipped.
  if (change.revision_before() != revision_) history_.StartAt(change.revision_before() + 1);
  for (PathRow& row : *change.mutable_rows()) Apply(std::make_shared<const PathRow>(std::move(row)), change.rewritten());
  revision_ = change.revision();
  recovery_ = change.recovery();
  committed_clock_ms_ = change.clock_ms();
  clock_ = std::chrono::milliseconds(change.clock_ms());
  whole_ = change.row_count() == rows_.size();
  history_.CompleteBefore(revision_ + 1);
  NoteRecord(at.offset, record.value().size(), std::exchange(decision_rows_, {}));
  ++decided_;
  return {};
}

void Store::NoteRecord(Offset at, size_t bytes, const std::vector<Shared<PathRow>>& rows) {
  recent_.push_back({.offset = at, .bytes = log_bytes_});
  log_bytes_ += bytes;
  for (const Shared<PathRow>& row : rows) {
    row->removed() ? live_.Remove(IdentityOf(*row)) : live_.Put(IdentityOf(*row), row, row->ByteSizeLong(), recent_.back());
  }
}

void Store::TakeRecords(coordinator::RecordWriter& out) {
  for (Decision& decision : std::exchange(pending_, {})) {
    NoteRecord(out.end().offset, decision.record.size(), decision.rows);
    out.Add({}, std::move(decision.record));
  }
  pending_bytes_ = 0;
}

void Store::RewriteOverdue(coordinator::RecordWriter& out) {
  if (recent_.empty()) return;
  const coordinator::Position end{.offset = out.end().offset, .bytes = log_bytes_};
  while (!recent_.empty() && live_.IsOverdue(recent_.front(), end)) recent_.pop_front();
  decision_rows_ = live_.Overdue(end);
  // The last record holds the revision and the clock, so it is replaced even if there are no rows.
  if (decision_rows_.empty() && !recent_.empty()) return;
  decision_.set_rewritten(true);
  for (const Shared<PathRow>& row : decision_rows_) *decision_.add_rows() = *row;
  Commit();
  TakeRecords(out);
}

std::optional<Offset> Store::OldestNeeded() const {
  if (recent_.empty()) return std::nullopt;
  return std::min(recent_.front().offset, live_.oldest().value_or(recent_.front().offset));
}

void Store::SkipTo(int64_t revision, uint64_t recovery) {
  CHECK_GT(revision, revision_);
  revision_ = revision;
  recovery_ = recovery;
  history_.StartAt(revision + 1);
}

void Store::Set(PathRow row) {
  if (row.has_key()) touched_.emplace(RootOf(row.key().entry().key()));
  if (row.has_claim() && (row.removed() || row.claim().held())) {
    touched_.insert(row.claim().name());
    asked_at_ms_.erase(row.claim().place());
  }
  *decision_.add_rows() = row;
  Apply(std::make_shared<const PathRow>(std::move(row)), false);
}

void Store::RemoveClaim(const ClaimRow& claim) {
  PathRow row;
  row.set_removed(true);
  row.mutable_claim()->set_name(claim.name());
  row.mutable_claim()->set_place(claim.place());
  Set(std::move(row));
}

void Store::RemoveKey(const std::string& key, int64_t revision) {
  PathRow row;
  row.set_removed(true);
  v1::KeyValue& entry = *row.mutable_key()->mutable_entry();
  entry.set_key(key);
  entry.set_revision(revision);
  entry.set_deleted(true);
  Set(std::move(row));
}

void Store::Commit() {
  committed_clock_ms_ = clock_ms();
  decision_.set_revision(revision_);
  decision_.set_revision_before(history_.next_revision() - 1);
  decision_.set_clock_ms(committed_clock_ms_);
  decision_.set_recovery(recovery_);
  decision_.set_row_count(rows_.size());
  history_.CompleteBefore(revision_ + 1);
  pending_.push_back({.record = decision_.SerializeAsString(), .rows = std::exchange(decision_rows_, {})});
  pending_bytes_ += pending_.back().record.size();
  ++decided_;
  decision_.Clear();
}

void Store::RaiseRevision(int64_t revision) {
  if (revision <= revision_) return;
  revision_ = revision;
  Commit();
}

void Store::NoteCallFinished(uint64_t call) {
  if (call == 0 || !finished_calls_.insert(call).second) return;
  finished_calls_by_age_.push_back(call);
  if (finished_calls_.size() <= limits::kClaimsMax) return;
  finished_calls_.erase(finished_calls_by_age_.front());
  finished_calls_by_age_.pop_front();
}

void Store::AdvanceClock(MonotonicTime now) {
  if (clock_read_at_) clock_ += std::clamp<Duration>(now - *clock_read_at_, Duration::zero(), kClockStepMax);
  clock_read_at_ = now;
}

}  // namespace flotilla::locks
