#include "server/broker/coordinators/coordinator.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>

#include "flotilla/v1/records.pb.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr size_t kReadBytes = 4 * flotilla::limits::kMiB;
constexpr size_t kWriteBytes = 512 * flotilla::limits::kKiB;
constexpr Duration kAttemptTimeout = std::chrono::seconds(10);
// The log is trimmed when that removes this many records, or when a quarter of its slack was written since the last trim.
constexpr uint64_t kTrimAtLeast = 5000;

Status NotHere() { return Status(Reason::kNoLeader, "this node is not the coordinator; retry shortly"); }

}  // namespace

Coordinator::Coordinator(const MemberContext& member, const metadata::PartitionKey& partition, GroupId group,
                         const flotilla::locks::Slack& slack, Random random, Then dropped)
    : member_(member),
      partition_(partition),
      group_(group),
      slack_(slack),
      random_(random),
      dropped_(std::move(dropped)),
      groups_(random_.Fork()) {}

Coordinator::~Coordinator() {
  if (attempt_ != 0) member_.dispatcher.Cancel(attempt_);
  if (partition::Partition* partition = member_.replicas.Find(group_)) partition->Forget(static_cast<partition::TrimSink&>(*this));
}

Result<Term> Coordinator::Leading() const {
  const partition::Partition* partition = member_.replicas.Find(group_);
  if (partition == nullptr) return NotHere();
  if (Status status = partition->MayServe(); !status.ok()) return status;
  return partition->status().leadership.term;
}

void Coordinator::WhenReady(Then then) {
  const Result<Term> term = Leading();
  if (stage_ != Stage::kIdle && (!term.ok() || *term != term_)) Drop(NotHere());
  if (!term.ok()) return then(term.status());
  if (stage_ == Stage::kReady) return then({});
  waiting_for_groups_.push_back(std::move(then));
  if (stage_ == Stage::kLoading) return;
  stage_ = Stage::kLoading;
  term_ = *term;
  Load(partition::Earliest{});
}

void Coordinator::Tick() {
  if (stage_ == Stage::kIdle) return;
  const Result<Term> term = Leading();
  if (!term.ok() || *term != term_) Drop(NotHere());
}

Attempt Coordinator::AttemptAt(std::variant<ForwardAppend, ForwardFetch, ForwardLocate> operation) const {
  return {.partition = partition_,
          .group = group_,
          .deadline = member_.time.In(kAttemptTimeout),
          .caller = nullptr,
          .require_leader = true,
          .operation = std::move(operation)};
}

void Coordinator::OnAttempt(uint64_t token, AttemptAnswer answer) {
  if (token != token_) return;
  attempt_ = 0;
  if (stage_ == Stage::kReady) return Written(answer);
  if (!answer.status.ok()) return Drop(answer.status);
  const auto& read = std::get<partition::FetchResult>(answer.result);
  if (Status status = Replay(read); !status.ok()) {
    LOG(ERROR) << "event=groups_unreadable group=" << group_ << " offset=" << read.start_offset << " reason=\"" << status << '"';
    return Drop(status);
  }
  end_ = read.next_offset;
  if (end_ < read.high_watermark) return Load(end_);
  stage_ = Stage::kReady;
  groups_.BeginSessions(now());
  for (const Then& then : std::exchange(waiting_for_groups_, {})) then({});
}

// --- Loading

void Coordinator::Load(const partition::StartPosition& start) {
  token_ = next_token_++;
  attempt_ = member_.dispatcher.Start(
      AttemptAt(ForwardFetch{.start = start, .min_bytes = 1, .max_wait = Duration::zero(), .max_bytes = kReadBytes}), token_, *this);
}

Status Coordinator::Replay(const partition::FetchResult& read) {
  for (const partition::FetchedBatch& batch : read.batches) {
    v1::RecordSet set;
    if (!set.ParseFromArray(batch.records.view().data(), static_cast<int>(batch.records.size()))) {
      return Status(Reason::kDataLoss, "the records at offset " + std::to_string(batch.base_offset.value()) + " do not decode");
    }
    for (int i = 0; i < set.records_size(); ++i) {
      const Offset at = batch.base_offset + static_cast<uint64_t>(i);
      if (at < read.start_offset) continue;
      if (set.records(i).key().empty()) {
        FLOTILLA_RETURN_IF_ERROR(store_.Replay(set.records(i).value(), at));
        continue;
      }
      internal::v1::GroupChange change;
      if (!change.ParseFromString(set.records(i).value())) {
        return Status(Reason::kDataLoss, "the change of a group at offset " + std::to_string(at.value()) + " does not decode");
      }
      FLOTILLA_RETURN_IF_ERROR(groups_.Apply(change, at));
    }
  }
  return {};
}

// --- Writing

void Coordinator::WhenWritten(Then then) {
  waiting_for_write_.push_back({.then = std::move(then), .store_records = store_.log().decided()});
  WriteSoon();
}

void Coordinator::WriteSoon() {
  if (std::exchange(write_posted_, true)) return;
  member_.executor.Post([this] {
    write_posted_ = false;
    Write();
  });
}

void Coordinator::Write() {
  if (stage_ != Stage::kReady) {
    for (const Waiter& waiter : std::exchange(waiting_for_write_, {})) waiter.then(NotHere());
    return;
  }
  if (attempt_ != 0) return;  // Written() calls Write() again
  if (!groups_.changed() && !store_.changed()) {
    for (const Waiter& waiter : std::exchange(waiting_for_write_, {})) waiter.then({});
    return;
  }
  const std::string records = TakeRecords().SerializeAsString();
  bytes_since_trim_ += records.size();
  Result<partition::PreparedBatch> batch = partition::PrepareBatch(partition::RecordBuffer::CopyOf(records), {}, decompressor_);
  if (!batch.ok()) {
    LOG(ERROR) << "event=groups_not_writable group=" << group_ << " reason=\"" << batch.status() << '"';
    return Drop(batch.status());
  }
  token_ = next_token_++;
  attempt_ = member_.dispatcher.Start(AttemptAt(ForwardAppend{.batch = *std::move(batch),
                                                              .producer = {},
                                                              .after = {},
                                                              .link = {},
                                                              .acks = partition::Acks::kQuorum,
                                                              .expected_next_offset = end_}),
                                      token_, *this);
}

// Builds the next write. Waiters whose records are all included complete with it.
v1::RecordSet Coordinator::TakeRecords() {
  v1::RecordSet set;
  // If locks and keys make the log large in bytes, old group snapshots must not prevent trimming.
  const Offset rewrite_before = store_.log().needed_from().value_or(Offset{});
  for (const auto& change : groups_.TakeChanges({.first = end_, .bytes_max = kWriteBytes, .rewrite_before = rewrite_before})) {
    v1::Record& record = *set.add_records();
    record.set_key(change.group());
    record.set_value(change.SerializeAsString());
  }
  if (groups_.changed()) return set;
  for (std::string& record : store_.TakeRecords(end_ + static_cast<uint64_t>(set.records_size()), kWriteBytes)) {
    set.add_records()->set_value(std::move(record));
  }
  for (; !waiting_for_write_.empty() && waiting_for_write_.front().store_records <= store_.log().taken(); waiting_for_write_.pop_front()) {
    being_written_.push_back(std::move(waiting_for_write_.front().then));
  }
  return set;
}

void Coordinator::Written(const AttemptAnswer& answer) {
  if (!answer.status.ok()) {
    // Another leader appended, so our state is stale.
    const bool elsewhere = RefusalOf(answer.status) == Refusal::kOffsetMismatch;
    return Drop(elsewhere ? NotHere() : answer.status);
  }
  end_ = end_ + std::get<partition::ProduceResult>(answer.result).record_count;
  for (const Then& then : std::exchange(being_written_, {})) then({});
  if (stage_ != Stage::kReady || attempt_ != 0) return;
  Trim();
  Write();
}

void Coordinator::Trim() {
  partition::Partition* partition = member_.replicas.Find(group_);
  const Offset needed = std::min(groups_.needed_from(end_), store_.log().needed_from().value_or(end_));
  const uint64_t worthwhile = bytes_since_trim_ < slack_.bytes / 4 ? kTrimAtLeast : 1;
  if (trimming_ || partition == nullptr || needed < partition->log_start() + worthwhile) return;
  bytes_since_trim_ = 0;
  trimming_ = true;
  partition->Trim(needed, 0, *this);
}

void Coordinator::OnTrimmed(uint64_t, const Status& status, Offset) {
  LOG_IF(WARNING, !status.ok()) << "event=groups_not_trimmed group=" << group_ << " reason=\"" << status << '"';
  trimming_ = false;
}

// No client has seen a decision that is not in the log, so dropping it is safe.
void Coordinator::Drop(const Status& why) {
  const Status unknown(Reason::kOutcomeUnknown, "the coordinator lost its leader during a write, which may have been applied");
  const Status outcome = attempt_ == 0 ? why : unknown;
  if (attempt_ != 0) member_.dispatcher.Cancel(std::exchange(attempt_, 0));
  token_ = 0;
  stage_ = Stage::kIdle;
  groups_ = groups::GroupTable(random_.Fork());
  store_ = flotilla::locks::Store(slack_);
  ++generation_;
  const std::vector<Then> written = std::exchange(being_written_, {});
  std::vector<Then> waiting = std::exchange(waiting_for_groups_, {});
  for (Waiter& waiter : std::exchange(waiting_for_write_, {})) waiting.push_back(std::move(waiter.then));
  dropped_(why);
  for (const Then& then : written) then(outcome);
  for (const Then& then : waiting) then(why);
}

}  // namespace flotilla::broker
