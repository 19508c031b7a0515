#include "server/coordinator/locks/store.h"

#include <algorithm>

#include "server/coordinator/locks/checks.h"

namespace flotilla::locks {
namespace {

// A longer step means that the process was paused or its clock jumped. No client could renew meanwhile, so the excess does not count.
constexpr Duration kClockStepMax = std::chrono::milliseconds(500);

}  // namespace

void Store::Apply(const Shared<PathRow>& row, bool rewritten) {
  rows_.Apply(row);
  log_.Note(row);
  if (row->has_key() && !rewritten) history_.Add({row, &row->key().entry()});
}

Status Store::Replay(std::string_view record, Offset at) {
  PathChange change;
  if (!change.ParseFromArray(record.data(), static_cast<int>(record.size()))) {
    return Status(Reason::kDataLoss, "the change of locks or keys at offset " + std::to_string(at.value()) + " does not decode");
  }
  // The log was trimmed here, or revisions were skipped.
  if (change.revision_before() != revision_) history_.StartAt(change.revision_before() + 1);
  for (PathRow& row : *change.mutable_rows()) Apply(std::make_shared<const PathRow>(std::move(row)), change.rewritten());
  revision_ = change.revision();
  recovery_ = change.recovery();
  committed_clock_ms_ = change.clock_ms();
  clock_ = std::chrono::milliseconds(change.clock_ms());
  whole_ = change.row_count() == log_.row_count();
  history_.CompleteBefore(revision_ + 1);
  log_.Replayed(at, record.size());
  return {};
}

std::vector<std::string> Store::TakeRecords(Offset first, size_t bytes_max) {
  if (const auto overdue = log_.Overdue(first, bytes_max / 2)) {
    decision_.set_rewritten(true);
    for (const Shared<PathRow>& row : *overdue) {
      *decision_.add_rows() = *row;
      log_.Note(row);
    }
    Commit();
  }
  return log_.Take(first, bytes_max);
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
  decision_.set_row_count(log_.row_count());
  history_.CompleteBefore(revision_ + 1);
  log_.Enqueue(decision_.SerializeAsString());
  decision_.Clear();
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
