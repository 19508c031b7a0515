#include "client/copy/backup/job_runner.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/holes.h"

namespace flotilla::copy {
namespace {

// Checking thousands of jobs after every step would cost more than the steps.
constexpr Duration kJobCheckInterval = std::chrono::milliseconds(10);
constexpr size_t kStalledPartitionsShown = 10;

}  // namespace

Error BackupObserver::CheckInterrupt() const {
  return interrupted() ? BackupError(client::ErrorCode::kCancelled, "INTERRUPTED", "interrupted") : Error();
}

JobRunner::JobRunner(Reader& reader, Writer& writer, const Clock& clock, const BackupLimits& limits, BackupProgress& progress)
    : clock_(clock),
      limits_(limits),
      progress_(progress),
      engine_(reader, writer, clock, {.bytes_per_second = limits.bytes_per_second}),
      advanced_(clock.Now()) {}

void JobRunner::Start(const Job& job, int64_t end_offset) {
  if (end_offset >= *job.stop_offset && !(job.check && job.check->last_record)) return;
  progress_.offsets_total += *job.stop_offset - end_offset;
  jobs_.emplace(engine_.Start(job), Running{.job = job, .end_offset = end_offset});
}

bool JobRunner::RemoveIf(const std::function<bool(const ReadFrom&)>& matches) {
  const size_t before = jobs_.size();
  for (auto running = jobs_.begin(); running != jobs_.end();) {
    running = matches(running->second.job.from) ? Forget(running) : std::next(running);
  }
  if (jobs_.size() == before) return false;
  advanced_ = clock_.Now();
  return true;
}

bool JobRunner::HasErrors() const {
  return std::ranges::any_of(jobs_, [this](const auto& running) { return !engine_.Progress(running.first).error.ok(); });
}

Result<std::optional<JobRunner::Stopped>> JobRunner::Run() {
  for (const MonotonicTime until = clock_.Now() + kJobCheckInterval; clock_.Now() < until;) engine_.Step();
  std::optional<Stopped> stopped;
  for (auto running = jobs_.begin(); running != jobs_.end() && !stopped;) {
    Running& known = running->second;
    const JobProgress now = engine_.Progress(running->first);
    if (now.end_offset && *now.end_offset > known.end_offset) {
      if (account_ != nullptr)
        account_->Deliver(known.job.to.topic.name, known.job.to.partition, {.first = known.end_offset, .end = *now.end_offset});
      progress_.offsets_done += *now.end_offset - std::exchange(known.end_offset, *now.end_offset);
      progress_.bytes += now.bytes - std::exchange(known.bytes, now.bytes);
      advanced_ = clock_.Now();
    }
    if (now.state == JobState::kHole || now.state == JobState::kFailed) stopped = Stopped{.job = known.job, .progress = now};
    running = now.state == JobState::kRunning ? std::next(running) : Forget(running);
  }
  if (!stopped && !done() && clock_.Now() - advanced_ > limits_.wait) return Stalled();
  return stopped;
}

Error JobRunner::Finish(const BackupObserver& observer, const OnHole& on_hole, Account& account) {
  account_ = &account;
  for (const auto& [id, running] : jobs_) {
    account.Declare(running.job.to.topic.name, running.job.to.partition, {.first = running.end_offset, .end = *running.job.stop_offset});
  }
  while (!done()) {
    if (Error error = observer.CheckInterrupt(); !error.ok()) return error;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::optional<Stopped> stopped, Run());
    observer.on_progress(progress_);
    if (!stopped) continue;
    auto& [job, state] = *stopped;
    if (state.state == JobState::kFailed) return state.error.Prefixed(job.to.topic.name + "/" + std::to_string(job.to.partition));
    if (!IsSkippable(state.hole)) {
      return BackupError(client::ErrorCode::kAborted, "OFFSET_OUT_OF_RANGE",
                         "topic " + job.to.topic.name + ": " + DescribeHole(state.hole));
    }
    job.skip_from_offset = state.hole.first_offset();
    job.skip_to_offset = std::min(state.hole.end_offset(), *job.stop_offset);
    const v1::CopyHole hole = MakeHole(state.hole.kind(), job.to.partition, job.skip_from_offset, job.skip_to_offset, clock_.WallMillis());
    if (Error error = on_hole(job, hole); !error.ok()) return error;
    job.check.reset();
    Start(job, job.skip_from_offset);
  }
  return {};
}

JobRunner::Jobs::iterator JobRunner::Forget(Jobs::iterator running) {
  progress_.offsets_total -= *running->second.job.stop_offset - running->second.end_offset;
  engine_.Remove(running->first);
  return jobs_.erase(running);
}

Error JobRunner::Stalled() const {
  std::string message = "no progress within " + limits_.wait_option + ":";
  size_t shown = 0;
  for (const auto& [id, running] : jobs_) {
    if (shown++ == kStalledPartitionsShown) {
      message += "\n  and " + std::to_string(jobs_.size() - kStalledPartitionsShown) + " more partitions";
      break;
    }
    const Error error = engine_.Progress(id).error;
    message += "\n  " + running.job.to.topic.name + "/" + std::to_string(running.job.to.partition) + " is at offset " +
               std::to_string(running.end_offset) + " of " + std::to_string(*running.job.stop_offset);
    if (!error.ok()) message += ": " + error.ToString();
  }
  return BackupError(client::ErrorCode::kDeadlineExceeded, client::reasons::kTimedOut, message);
}

}  // namespace flotilla::copy
