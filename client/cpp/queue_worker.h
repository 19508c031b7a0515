// The worker behind Work and ProcessJobs. It has three kinds of threads:
//
//   the caller's   one Take at a time, for as many jobs as there are free slots; it carries the outcomes that are ready
//   handlers       up to `parallel`, started at need
//   the settler    one Settle at a time: lease extensions, and the outcomes that no Take is about to carry
//
// A Take is never cancelled, because the jobs of a response in flight would wait for their leases to expire. So its wait is short.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/queue.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::client {

class QueueWorker {
 public:
  using Handler = std::function<JobOutcome(const Job&, Transaction&)>;

  // All three outlive this.
  QueueWorker(Client& client, const WorkerOptions& options, const Handler& handler);
  // Waits for running handlers.
  ~QueueWorker();
  QueueWorker(const QueueWorker&) = delete;
  QueueWorker& operator=(const QueueWorker&) = delete;

  // Once.
  Error Run();

 private:
  using Guard = std::unique_lock<std::mutex>;
  using LeaseId = uint64_t;
  using Results = google::protobuf::RepeatedField<int>;

  // Held from the Take's response until its outcome is acknowledged.
  struct Lease {
    v1::Job job;
    MonotonicTime extend_at;  // max: the lease is lost
    bool handled = false;     // the handler has returned, so a stale extension is expected
    bool extended = false;    // at least once, so this is a long job
  };
  struct PendingOutcome {
    LeaseId lease = 0;
    v1::Outcome outcome;
  };

  // A function with a `guard` releases it while it waits. Those without one need mutex_, except for Handle, Commit and Report.

  // --- The caller's thread
  void TakeJobs(Guard& guard);
  Error TakeOnce(Guard& guard, v1::TakeRequest& request);
  void Accept(v1::TakeResponse& response);
  Error Drain(Guard& guard);
  bool TakesNoMore() const { return stopping_ || jobs_left_ <= 0; }
  int32_t FreeSlots() const;

  // --- Handlers
  void RunHandlers();
  bool CanStartJob() const;
  // Absent: a commit has settled the job, or found it stale.
  std::optional<JobOutcome> Handle(Lease& lease);
  std::optional<JobOutcome> Commit(const Job& job, const v1::CommitRequest& request);

  // --- The settler
  void RunSettler();
  Error SettleOnce(Guard& guard, Duration timeout);
  std::vector<PendingOutcome> DueExtensions();
  bool SettlerHasOutcomes() const { return !outcomes_.empty() && (taking_ || FreeSlots() == 0); }

  // --- Any thread
  void Finish(LeaseId id, const std::optional<JobOutcome>& outcome);
  std::vector<PendingOutcome> NextOutcomes();
  void ApplyResults(const std::vector<PendingOutcome>& sent, const Results& results);
  void OnExtended(LeaseId id, bool stale);
  void Requeue(std::vector<PendingOutcome> unanswered);
  void Stop(const Error& error);
  void FlushNotices(Guard& guard);
  void Report(const QueueNotice& notice);

  Client& client_;
  const WorkerOptions& options_;
  const Handler& handler_;
  std::mutex report_mutex_;  // serializes on_notice

  std::mutex mutex_;                   // guards all below
  std::condition_variable changed_;    // for the caller's thread and the settler
  std::condition_variable startable_;  // for handlers
  std::map<LeaseId, Lease> leases_;
  LeaseId next_lease_ = 1;
  std::deque<LeaseId> queued_;  // no handler has started them
  int32_t running_ = 0;
  std::optional<LeaseId> suspect_;                  // queued or running
  std::deque<PendingOutcome> outcomes_;             // in no call
  MonotonicTime extend_at_ = MonotonicTime::max();  // no lease is due before
  int64_t jobs_left_;
  bool taking_ = false;  // a Take is in flight, or waits for its retry
  bool stopping_ = false;
  bool closed_ = false;  // the threads end
  Error error_;          // the first permanent one
  std::vector<QueueNotice> notices_;
  std::vector<std::string> last_notices_;  // of the last response
  std::vector<std::thread> threads_;       // the settler, then the handlers; the caller's thread only
};

}  // namespace flotilla::client
