// Work queues: each record of some topics is a job for one worker at a time. Any number of workers can share a partition.
//
//   Error error = Work(client, {.queue = "mailer", .topics = {"mails"}, .parallel = 8}, [](const Job& job) {
//     Send(job.value);  // an exception is a retry
//     return JobOutcome::Done();
//   });
//
// Leases are extended in the background for as long as a handler runs. Delivery is at least once; ProcessJobs writes a job's output
// exactly once.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/consumer.h"
#include "client/cpp/error.h"
#include "client/cpp/record.h"
#include "client/cpp/transaction.h"

namespace flotilla::client {

namespace reasons {
inline constexpr std::string_view kQueueNotFound = "QUEUE_NOT_FOUND";
inline constexpr std::string_view kQueueExists = "QUEUE_EXISTS";
inline constexpr std::string_view kQueueActive = "QUEUE_ACTIVE";
}  // namespace reasons

// One delivery of a record. Its views are valid until the handler returns.
struct Job {
  std::string_view topic;
  int32_t partition = 0;
  int64_t offset = 0;
  std::optional<std::string_view> key = {};
  std::optional<std::string_view> value = {};  // absent: a tombstone
  std::vector<HeaderView> headers = {};
  int64_t timestamp_ms = 0;
  int32_t delivery = 0;   // from 1
  int32_t attempt = 0;    // from 1 to the queue's `deliveries_max`; a release does not count
  bool suspect = false;   // an earlier lease expired, so it may be a poison record; no other job starts while it runs
  bool redriven = false;  // it was a dead letter
};

// What a handler did with its job. A delay is capped at 30 days, and an error at 1,024 bytes.
struct JobOutcome {
  // With the numbers of flotilla.v1.OutcomeKind.
  enum class Kind { kDone = 1, kRetry = 2, kReject = 3, kRelease = 4 };
  Kind kind = Kind::kDone;
  std::string error = {};
  std::optional<Duration> delay = {};

  static JobOutcome Done() { return {}; }
  // A failed attempt. After the last one the job becomes a dead letter. Default delay: the queue's backoff.
  static JobOutcome Retry(std::string why, std::optional<Duration> after = {}) {
    return {.kind = Kind::kRetry, .error = std::move(why), .delay = after};
  }
  // The job can never succeed, and becomes a dead letter at once.
  static JobOutcome Reject(std::string why) { return {.kind = Kind::kReject, .error = std::move(why)}; }
  // Gives the job back without using an attempt.
  static JobOutcome Release(std::optional<Duration> after = {}) { return {.kind = Kind::kRelease, .delay = after}; }
};

// With the numbers of flotilla.v1.QueueOrder.
enum class QueueOrder {
  kUnspecified = 0,  // kNone for a new queue, and otherwise as it is
  kNone = 1,
  kKey = 2,  // one job of a key at a time, in the order of the log
};

// As flotilla.v1.QueueSettings. Zero and empty select the default.
struct QueueSettings {
  QueueOrder order = QueueOrder::kUnspecified;
  int32_t deliveries_max = 0;          // failed attempts until a job is dead; default: 5
  Duration retry_delay = {};           // doubles with each failed attempt; default: 1 second
  Duration retry_delay_max = {};       // default: 5 minutes
  std::string dead_letter_topic = {};  // default: QUEUE.dead
  int32_t in_flight_max = 0;           // of all workers together; default: 1,000,000
};

// A non-fatal event to log.
struct QueueNotice {
  // With the numbers of flotilla.v1.QueueNoticeKind. From 100 on they are the client's own.
  enum class Kind {
    kOther = 0,                 // read the message
    kJobsLost = 1,              // records were deleted before their jobs were done
    kFull = 2,                  // the queue reads no further records until some jobs are finished
    kDeadLettersBlocked = 3,    // dead letters cannot be written
    kNotReceivable = 4,         // a job is too large for this client
    kTopicMissing = 5,          // no topic has this name yet
    kPartitionUnavailable = 7,  // a partition cannot be read, so its jobs wait
    kWaiting = 100,             // the queue's coordinator cannot be reached; the worker keeps retrying
    kStale = 101,               // a lease was lost, or an outcome had no effect: another worker may run the job too
    kFailed = 102,              // a handler threw an exception, or its commit failed
  };
  Kind kind = Kind::kOther;
  std::string message;
};

struct WorkerOptions {
  // The first worker creates the queue.
  std::string queue;
  // Topic names, or prefixes followed by "*".
  std::vector<std::string> topics;
  // How many handlers run at a time, each on a thread of its own. 1 to 10,000.
  int32_t parallel = 1;
  // How long the process may be frozen or disconnected before its jobs are redelivered. 100 ms to 12 hours.
  Duration lease = std::chrono::seconds(30);
  // Where the queue starts in topics that are new to it. An explicit offset is rejected, because partitions differ.
  StartAt start = {};
  // Used if this worker creates the queue. An existing queue must have `order`, if that is given.
  QueueSettings settings = {};
  // The worker returns an error after this long without the queue's coordinator. 0: retry forever.
  Duration give_up_after = std::chrono::seconds(30);
  // The worker returns after this many deliveries. Default: no limit.
  std::optional<int64_t> jobs_max = {};
  // Called on any of the worker's threads, one call at a time. Must not throw. Default: the message goes to std::clog.
  std::function<void(const QueueNotice&)> on_notice = {};
  // Called on the caller's thread about once a second while the worker has no job.
  std::function<void()> on_idle = {};
  // No further handler starts. The worker returns once the running ones have ended, or within about a second.
  std::stop_token stop = {};
};

// Runs `handler` for each job. An exception is a retry, with its text as the error.
//
// Returns OK after `options.stop` or `options.jobs_max`, and otherwise an error that a retry cannot fix: TOPIC_NOT_FOUND, QUEUE_EXISTS (the
// queue has another order), UNSUPPORTED (the feature level is below 8), INVALID_ARGUMENT, PERMISSION_DENIED. In each case running handlers
// finish, the other jobs are released, and all outcomes are sent. TIMED_OUT: some were not acknowledged, so their jobs may be redelivered.
Error Work(Client& client, const WorkerOptions& options, const std::function<JobOutcome(const Job&)>& handler);

// As Work, with exactly-once output. If `handler` returns Done, the records that it has sent are committed in the transaction that finishes
// the job. With any other outcome they are discarded. `handler` may run more than once for a job.
// A commit that fails is a failed attempt, unless its topic is misconfigured: then the worker ends with the error, and uses no attempt.
Error ProcessJobs(Client& client, const WorkerOptions& options, const std::function<JobOutcome(const Job&, Transaction&)>& handler);

// The header that delays a record's job in every queue. Consumer groups ignore it.
//
//   producer.Send({.value = "remind", .headers = NotBefore::After(std::chrono::minutes(10)).headers()});
class NotBefore {
 public:
  static constexpr std::string_view kHeader = "flotilla-not-before";

  // Milliseconds since 1970-01-01 UTC.
  static NotBefore At(int64_t timestamp_ms) { return NotBefore(timestamp_ms); }
  static NotBefore After(Duration delay);
  NotBefore(const NotBefore&) = delete;
  NotBefore& operator=(const NotBefore&) = delete;

  // Both are valid as long as this object.
  const HeaderView& header() const { return header_; }
  std::span<const HeaderView> headers() const { return {&header_, 1}; }

 private:
  explicit NotBefore(int64_t timestamp_ms);

  const std::string value_;
  const HeaderView header_;
};

}  // namespace flotilla::client
