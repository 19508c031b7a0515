#include "client/copy/backup/job_runner.h"

#include <iterator>
#include <utility>

#include "client/copy/backup/errors.h"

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

Result<std::optional<JobRunner::Stopped>> JobRunner::Run() {
  for (const MonotonicTime until = clock_.Now() + kJobCheckInterval; clock_.Now() < until;) engine_.Step();
  std::optional<Stopped> stopped;
  for (auto running = jobs_.begin(); running != jobs_.end() && !stopped;) {
    Running& known = running->second;
    const JobProgress now = engine_.Progress(running->first);
    if (now.end_offset && *now.end_offset > known.end_offset) {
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
