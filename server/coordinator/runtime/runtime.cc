#include "server/coordinator/runtime/runtime.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>

#include "server/errors/refusal.h"

namespace flotilla::coordinator {
namespace {

// A batch of this size takes no further changes.
constexpr size_t kBatchBytes = 2 * kRewriteBytes;
// A trim costs a Raft entry, so it waits until it removes this many records.
constexpr uint64_t kTrimRecordsMin = 5000;

Status NotCoordinator() { return Status(Reason::kNoLeader, "this node is not the coordinator; retry shortly"); }

}  // namespace

void Runtime::AddKind(Kind& kind) {
  for (const Kind* other : kinds_) CHECK_NE(other->tag(), kind.tag());
  kinds_.push_back(&kind);
}

// --- Leadership

bool Runtime::LeadsSinceLoad() const {
  const Result<Term> term = log_->LeaderTerm();
  return term.ok() && *term == term_;
}

void Runtime::Tick() {
  if (stage_ != Stage::kIdle && !LeadsSinceLoad()) Drop(NotCoordinator());
}

void Runtime::WhenConfirmed(Then then) {
  Then confirmed = [this, generation = generation_, then = std::move(then)](const Status& status) {
    then(status.ok() && generation != generation_ ? NotCoordinator() : status);
  };
  WhenWritten([this, confirmed = std::move(confirmed)](const Status& written) {
    written.ok() ? log_->ConfirmLeadership(term_, confirmed) : confirmed(written);
  });
}

// No client has seen a change that is not committed, so dropping it is safe.
void Runtime::Drop(const Status& why) {
  const Status unknown(Reason::kOutcomeUnknown, "the coordinator lost its leader during a write, which may have been applied");
  const Offset sent = std::exchange(sent_, committed_);
  log_->Cancel();
  stage_ = Stage::kIdle;
  ++generation_;
  queue_.clear();
  for (Kind* kind : kinds_) kind->Reset();
  // The callbacks may start the next load.
  const std::deque<Waiter> waiters = std::exchange(waiters_, {});
  const std::vector<Then> loading = std::exchange(waiting_for_load_, {});
  const std::vector<Then> uncollected = std::exchange(waiting_for_collect_, {});
  options_.on_dropped(why);
  for (const Waiter& waiter : waiters) waiter.then(waiter.first < sent ? unknown : why);
  for (const Then& then : loading) then(why);
  for (const Then& then : uncollected) then(why);
}

// --- Loading

void Runtime::WhenReady(Then then) {
  Tick();
  const Result<Term> term = log_->LeaderTerm();
  if (!term.ok()) return then(term.status());
  if (ready()) return then({});
  waiting_for_load_.push_back(std::move(then));
  if (stage_ == Stage::kLoading) return;
  stage_ = Stage::kLoading;
  term_ = *term;
  Load(std::nullopt);
}

void Runtime::Load(std::optional<Offset> from) { log_->Read(from, std::bind_front(&Runtime::OnRead, this)); }

void Runtime::OnRead(const Result<Log::Page>& page) {
  if (!page.ok()) return Drop(page.status());
  for (const auto& [offset, record] : page->records) {
    if (const Status status = Replay(record, offset); !status.ok()) {
      LOG(ERROR) << "event=coordinator_unreadable group=" << group() << " offset=" << offset << " reason=\"" << status << '"';
      return Drop(status);
    }
  }
  if (page->next < page->high_watermark) return Load(page->next);
  committed_ = sent_ = end_.offset = page->next;
  stage_ = Stage::kReady;
  options_.on_loaded();
  // A callback may drop the state. A later one must not change the empty kinds, because the next load would keep that change.
  const uint64_t loaded = generation_;
  for (const Then& then : std::exchange(waiting_for_load_, {})) then(generation_ == loaded ? Status() : NotCoordinator());
}

Status Runtime::Replay(const v1::Record& record, Offset at) {
  const Position position{.offset = at, .bytes = end_.bytes};
  end_.bytes += record.value().size();
  const std::string_view tag = TagOf(record);
  for (Kind* kind : kinds_) {
    if (kind->tag() == tag) return kind->Replay(record, position);
  }
  // Skipping the record would let a trim delete that kind's state.
  return Refuse(Refusal::kUnsupported,
                "the coordinator's log has a record of the unknown kind \"" + std::string(tag) + "\"; upgrade this node");
}

// --- Writing

void Runtime::WhenWritten(Then then) {
  waiting_for_collect_.push_back(std::move(then));
  WriteSoon();
}

void Runtime::WriteAtomically(const std::function<void()>& change, Then then) {
  CHECK(ready());
  Collect(Split::kAnywhere);  // earlier changes would make the batch arbitrarily large
  change();
  WhenWritten(std::move(then));
  Collect(Split::kNever);
}

void Runtime::WriteSoon() {
  if (std::exchange(write_posted_, true)) return;
  log_->Post([this] {
    write_posted_ = false;
    Write();
  });
}

void Runtime::Write() {
  if (!ready()) {
    for (const Then& then : std::exchange(waiting_for_collect_, {})) then(NotCoordinator());
    return;
  }
  if (sent_ != committed_) return;  // OnAppended calls Write again
  // While the queue drains, changes stay in their kinds, which merge them or refuse further ones.
  if (queue_.empty()) Collect(Split::kAnywhere);
  if (queue_.empty()) return CompleteWaiters();
  const Batch batch = std::move(queue_.front());
  queue_.pop_front();
  const Status started = log_->Append(batch.records, committed_, std::bind_front(&Runtime::OnAppended, this, batch.trim_before));
  if (!started.ok()) {
    LOG(ERROR) << "event=coordinator_not_writable group=" << group() << " reason=\"" << started << '"';
    return Drop(started);
  }
  sent_ += static_cast<uint64_t>(batch.records.records_size());
  bytes_since_trim_ += batch.bytes;
}

void Runtime::Collect(Split split) {
  const Position first = end_;
  Enqueue(&Kind::TakeRecords, split);
  for (Then& then : std::exchange(waiting_for_collect_, {})) {
    waiters_.push_back({.first = first.offset, .end = end_.offset, .then = std::move(then)});
  }
  if (end_.offset == first.offset) return;
  // One step for each batch of changes, so that rewriting keeps up under any load.
  for (uint64_t steps = 1 + (end_.bytes - first.bytes) / kBatchBytes; steps > 0; --steps) Enqueue(&Kind::RewriteOverdue, Split::kAnywhere);
  Offset needed = end_.offset;
  for (const Kind* kind : kinds_) needed = std::min(needed, kind->OldestNeeded().value_or(needed));
  queue_.back().trim_before = needed;
}

void Runtime::Enqueue(void (Kind::*step)(RecordWriter&), Split split) {
  bool may_split = true;
  for (Kind* kind : kinds_) {
    RecordWriter out(kind->tag(), end_);
    (kind->*step)(out);
    end_ = out.end();
    for (v1::Record& record : out.records()) {
      if (may_split && (queue_.empty() || queue_.back().bytes >= kBatchBytes)) queue_.emplace_back();
      may_split = split == Split::kAnywhere;
      queue_.back().bytes += record.ByteSizeLong();
      *queue_.back().records.add_records() = std::move(record);
    }
  }
}

void Runtime::OnAppended(Offset trim_before, const Status& status) {
  if (!status.ok()) {
    sent_ = committed_;  // `status` itself says whether the batch may be committed
    // A mismatch means that another leader appended, so our state is stale.
    return Drop(RefusalOf(status) == Refusal::kOffsetMismatch ? NotCoordinator() : status);
  }
  committed_ = sent_;
  CompleteWaiters();
  if (!ready()) return;
  Trim(trim_before);
  Write();
}

void Runtime::CompleteWaiters() {
  // A callback may drop the state or add waiters, so the completed ones are removed first.
  std::vector<Then> completed;
  for (; !waiters_.empty() && waiters_.front().end <= committed_; waiters_.pop_front()) {
    completed.push_back(std::move(waiters_.front().then));
  }
  for (const Then& then : completed) then({});
}

void Runtime::Trim(Offset before) {
  const uint64_t worthwhile = bytes_since_trim_ < options_.trim_interval_bytes ? kTrimRecordsMin : 1;
  if (before >= log_->start() + worthwhile && log_->Trim(before)) bytes_since_trim_ = 0;
}

}  // namespace flotilla::coordinator
