#include "server/coordinator/queues/queue_table.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "server/coordinator/queues/queue.h"

namespace flotilla::queues {
namespace {

// About the size of the rows.
constexpr size_t kBytesPerQueue = 256;
constexpr size_t kBytesPerSource = 64;
constexpr size_t kBytesPerJob = 40;

}  // namespace

QueueTable::QueueTable(Random random, const coordinator::Slack& slack, const WriteSizes& sizes)
    : random_(random), slack_(slack), sizes_(sizes) {}
QueueTable::~QueueTable() = default;

void QueueTable::Resume(Now now) {
  sweep_.reset();  // a sweep that was interrupted starts again
  for (const auto& [name, queue] : queues_) {
    queue->Resume(now);
    maybe_busy_.insert(name);
  }
}

Queue* QueueTable::Find(std::string_view name) const {
  const auto found = queues_.find(name);
  return found == queues_.end() ? nullptr : found->second.get();
}

Result<Queue*> QueueTable::Create(const std::string& name, const v1::QueueSettings& settings, const std::string& request_id) {
  if (queues_.size() >= limits::kQueuesMax) {
    return Status(Reason::kLimitExceeded, "the coordinator has " + std::to_string(limits::kQueuesMax) + " queues; delete unused ones")
        .With("limit", limits::kQueuesMax);
  }
  const auto [entry, added] = queues_.emplace(name, std::make_unique<Queue>(name, shared_));
  CHECK(added) << name;
  entry->second->Create(random_.Next(), settings, request_id);
  return entry->second.get();
}

void QueueTable::Delete(const std::string& name) {
  deleted_.insert(name);
  shared_.changed.erase(name);
  queues_.erase(queues_.find(name));  // `name` may be the queue's own
}

std::vector<Queue*> QueueTable::Busy() {
  std::vector<Queue*> busy;
  for (auto name = maybe_busy_.begin(); name != maybe_busy_.end();) {
    Queue* queue = Find(*name);
    const bool is_busy = queue != nullptr && (queue->jobs().count(JobState::kInFlight) > 0 || !queue->dead_jobs().empty());
    if (is_busy) busy.push_back(queue);
    name = is_busy ? std::next(name) : maybe_busy_.erase(name);
  }
  return busy;
}

// --- The log

Status QueueTable::Replay(const v1::Record& record, coordinator::Position at) {
  internal::v1::QueueChange change;
  if (!change.ParseFromString(record.value())) return Status(Reason::kDataLoss, "a record of the queues does not decode");
  if (!needed_from_) needed_from_ = at;
  if (change.sweep_begins()) sweep_ = Sweep{.began = at};
  if (change.sweep_ends() && sweep_) needed_from_ = std::exchange(sweep_, std::nullopt)->began;
  if (change.queue().empty()) return {};
  if (change.deleted()) {
    queues_.erase(change.queue());
    ForgetLogIfEmpty();
    return {};
  }
  std::unique_ptr<Queue>& queue = queues_[change.queue()];
  if (queue == nullptr) queue = std::make_unique<Queue>(change.queue(), shared_);
  return queue->Replay(change);
}

coordinator::Position QueueTable::Write(const internal::v1::QueueChange& change, coordinator::RecordWriter& out) {
  const coordinator::Position at = out.Add({}, change.SerializeAsString());
  if (!needed_from_) needed_from_ = at;
  return at;
}

void QueueTable::TakeRecords(coordinator::RecordWriter& out) {
  for (const std::string& name : std::exchange(deleted_, {})) {
    internal::v1::QueueChange change;
    change.set_queue(name);
    change.set_deleted(true);
    Write(change, out);
  }
  for (const std::string& name : shared_.changed) {
    for (const internal::v1::QueueChange& change : queues_.at(name)->TakeChanges(sizes_.record_bytes)) Write(change, out);
  }
  maybe_busy_.merge(shared_.changed);
  shared_.changed.clear();
  ForgetLogIfEmpty();
}

void QueueTable::ForgetLogIfEmpty() {
  if (!queues_.empty()) return;
  needed_from_.reset();
  sweep_.reset();
  unestimated_bytes_ = 0;
}

size_t QueueTable::EstimatedBytes() const {
  return queues_.size() * kBytesPerQueue + shared_.sources * kBytesPerSource + shared_.jobs * kBytesPerJob;
}

bool QueueTable::IsOverdue(coordinator::Position end) const {
  const coordinator::LiveSize live{.rows = queues_.size() + shared_.sources + shared_.jobs, .bytes = EstimatedBytes() + unestimated_bytes_};
  return needed_from_ && coordinator::IsOverdue(*needed_from_, end, live, slack_);
}

void QueueTable::RewriteOverdue(coordinator::RecordWriter& out) {
  if (queues_.empty() || (!sweep_ && !IsOverdue(out.end()))) return;
  const uint64_t began_bytes = out.end().bytes;
  if (!sweep_) {
    internal::v1::QueueChange begins;
    begins.set_sweep_begins(true);
    sweep_ = Sweep{.began = Write(begins, out)};
  }
  while (sweep_ && out.end().bytes - began_bytes < sizes_.sweep_step_bytes) ContinueSweep(out);
}

// A queue that is created during the sweep has all its rows after the sweep's beginning anyway.
void QueueTable::ContinueSweep(coordinator::RecordWriter& out) {
  Sweep& sweep = sweep_.value();
  const uint64_t began_bytes = out.end().bytes;
  const auto next = queues_.lower_bound(sweep.queue);
  if (next == queues_.end()) {
    internal::v1::QueueChange ends;
    ends.set_sweep_ends(true);
    Write(ends, out);
    needed_from_ = sweep.began;
    unestimated_bytes_ = sweep.bytes - std::min(sweep.bytes, EstimatedBytes());
    sweep_.reset();
    return;
  }
  if (next->first != sweep.queue || !sweep.job) {
    Write(next->second->WholeHead(), out);
    sweep.queue = next->first;
    sweep.job = JobId{};
  } else if (const std::optional<internal::v1::QueueChange> rows = next->second->JobRows(&*sweep.job, sizes_.record_bytes)) {
    Write(*rows, out);
  } else {
    sweep.queue.push_back('\0');  // the smallest later name
    sweep.job.reset();
  }
  sweep.bytes += out.end().bytes - began_bytes;
}

std::optional<Offset> QueueTable::OldestNeeded() const { return needed_from_ ? std::optional(needed_from_->offset) : std::nullopt; }

void QueueTable::Reset() {
  queues_.clear();
  shared_ = {};
  deleted_.clear();
  maybe_busy_.clear();
  ForgetLogIfEmpty();
}

}  // namespace flotilla::queues
