// Runs the engine for a backup or a restore, until every job has reached its stop offset.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "client/copy/account.h"
#include "client/copy/engine.h"

namespace flotilla::copy {

struct BackupProgress {
  int64_t offsets_done = 0;
  int64_t offsets_total = 0;
  uint64_t bytes = 0;
};

// What create, verify, prune and restore report to their caller, on the caller's thread.
struct BackupObserver {
  std::function<bool()> interrupted = [] { return false; };
  std::function<void(const BackupProgress&)> on_progress = [](const BackupProgress&) {};
  // A line for the operator.
  std::function<void(const std::string&)> on_notice = [](const std::string&) {};

  // INTERRUPTED, with ErrorCode::kCancelled.
  Error CheckInterrupt() const;
};

struct BackupLimits {
  // 0: no limit.
  uint64_t bytes_per_second = 0;
  // The run fails if no partition makes progress for so long.
  Duration wait = std::chrono::minutes(5);
  std::string wait_option = "--wait";  // for the message
};

class JobRunner {
 public:
  struct Stopped {
    Job job;
    JobProgress progress;  // kHole or kFailed
  };

  // All references outlive the runner. It adds to `progress`.
  JobRunner(Reader& reader, Writer& writer, const Clock& clock, const BackupLimits& limits, BackupProgress& progress);

  // The job has a stop offset, and its sink is expected to end at `end_offset`.
  void Start(const Job& job, int64_t end_offset);
  // Returns whether it had such a job. Then the wait for progress starts again.
  bool RemoveIf(const std::function<bool(const ReadFrom&)>& matches);
  bool done() const { return jobs_.empty(); }
  // Whether a job is retrying after an error.
  bool HasErrors() const;

  // Copies for a few milliseconds. Forgets the jobs that are done, and returns and forgets one that has stopped.
  // TIMED_OUT names the partitions that wait.
  Result<std::optional<Stopped>> Run();
  // Runs all jobs to their ends, and enters their ranges into `account`. A skippable hole is passed once `on_hole` has recorded it.
  using OnHole = std::function<Error(const Job&, const v1::CopyHole&)>;
  Error Finish(const BackupObserver& observer, const OnHole& on_hole, Account& account);

 private:
  struct Running {
    Job job;
    int64_t end_offset = 0;
    uint64_t bytes = 0;
  };
  using Jobs = std::map<JobId, Running>;

  Jobs::iterator Forget(Jobs::iterator running);
  Error Stalled() const;

  const Clock& clock_;
  const BackupLimits limits_;
  BackupProgress& progress_;
  Engine engine_;
  Jobs jobs_;
  MonotonicTime advanced_;
  Account* account_ = nullptr;  // during Finish
};

}  // namespace flotilla::copy
