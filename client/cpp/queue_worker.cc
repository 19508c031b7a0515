#include "client/cpp/queue_worker.h"

#include <algorithm>
#include <array>
#include <exception>
#include <iostream>
#include <iterator>
#include <limits>
#include <string_view>
#include <utility>

#include "client/cpp/broker_round.h"
#include "client/cpp/group_support.h"
#include "client/cpp/queue_wire.h"
#include "flotilla/v1/transaction.pb.h"
#include "storage/base/utf8.h"

namespace flotilla::client {
namespace {

constexpr int32_t kParallelMax = 10'000;
constexpr Duration kJobLeaseMin = std::chrono::milliseconds(100);
constexpr Duration kJobLeaseMax = std::chrono::hours(12);
constexpr int kExtensionsPerLease = 3;
// Bounds the time until a stop is noticed.
constexpr Duration kTakeWait = std::chrono::seconds(1);
constexpr Duration kQueueRetryPause = std::chrono::milliseconds(100);
constexpr Duration kSettleTimeoutMin = std::chrono::seconds(1);
// How long a worker that has failed waits for its last outcomes.
constexpr Duration kDrainAfterError = std::chrono::seconds(5);
// With the longest errors they fill 1 MiB.
constexpr size_t kCallOutcomesMax = 1000;
constexpr size_t kCallExtensionsMax = 9000;
constexpr auto kMisconfiguredReasons =
    std::to_array<std::string_view>({"TOPIC_NOT_FOUND", "PARTITION_NOT_FOUND", "TRANSACTIONS_DISABLED", "TOPIC_READ_ONLY", "TOPIC_IS_COPY",
                                     "PERMISSION_DENIED", "UNAUTHENTICATED"});

// Whether a commit has failed because of its topic or the worker's credentials, so that the next job would fail too.
bool IsMisconfigured(const Error& error) {
  const std::optional<std::string> field = error.Metadata("field");
  return std::ranges::count(kMisconfiguredReasons, error.reason()) != 0 || field == "topic" || field == "topic.name";
}

Error CheckWorkerOptions(const WorkerOptions& options) {
  const auto refuse = [](const std::string& text) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, text);
  };
  if (options.parallel < 1 || options.parallel > kParallelMax) {
    return refuse("parallel is " + std::to_string(options.parallel) + "; use 1 to " + std::to_string(kParallelMax));
  }
  if (options.lease < kJobLeaseMin || options.lease > kJobLeaseMax) {
    return refuse("the lease is " + std::to_string(group_support::Millis(options.lease)) + " ms; use 100 ms to 12 hours");
  }
  if (!IsUtf8(options.queue) || !IsUtf8(options.settings.dead_letter_topic) || !std::ranges::all_of(options.topics, IsUtf8)) {
    return refuse("the name of the queue or of a topic is not UTF-8");
  }
  return {};
}

v1::TakeRequest TakeRequestOf(const Client& client, const WorkerOptions& options) {
  v1::TakeRequest request;
  request.set_queue(options.queue);
  for (const std::string& topic : options.topics) request.add_topics(topic);
  request.set_lease_ms(static_cast<int32_t>(group_support::Millis(options.lease)));
  request.set_max_wait_ms(static_cast<int32_t>(group_support::Millis(kTakeWait)));
  *request.mutable_start() = PositionOf(options.start);
  *request.mutable_settings() = SettingsMessage(options.settings);
  request.set_receive_bytes_max(ReceiveBytesMax(client.options().connection));
  request.set_concurrent(options.parallel > 1);
  return request;
}

}  // namespace

QueueWorker::QueueWorker(Client& client, const WorkerOptions& options, const Handler& handler)
    : client_(client), options_(options), handler_(handler), jobs_left_(options.jobs_max.value_or(std::numeric_limits<int64_t>::max())) {}

QueueWorker::~QueueWorker() {
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
  }
  changed_.notify_all();
  startable_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

Error QueueWorker::Run() {
  if (Error error = CheckWorkerOptions(options_); !error.ok()) return error;
  if (const Result<std::string> met = MeetBrokers(client_); !met.ok()) return met.error();
  const std::stop_callback on_stop(options_.stop, [this] {
    const std::lock_guard lock(mutex_);
    Stop({});
  });
  threads_.emplace_back([this] { RunSettler(); });
  Guard guard(mutex_);
  TakeJobs(guard);
  return Drain(guard);
}

// --- The caller's thread

void QueueWorker::TakeJobs(Guard& guard) {
  v1::TakeRequest request = TakeRequestOf(client_, options_);
  std::optional<MonotonicTime> failing_since;
  while (true) {
    taking_ = false;
    changed_.wait(guard, [this] { return TakesNoMore() || FreeSlots() > 0; });
    if (TakesNoMore()) return;
    taking_ = true;
    const MonotonicTime start = client_.clock().Now();
    const Error error = TakeOnce(guard, request);
    if (error.ok()) {
      failing_since.reset();
      continue;
    }
    const Duration failing_for = client_.clock().Now() - failing_since.value_or(start);
    const bool gives_up = options_.give_up_after != Duration::zero() && failing_for >= options_.give_up_after;
    if (gives_up || !WorthAnotherAttempt(error, /*idempotent=*/true)) return Stop(error);
    if (!failing_since) {
      failing_since = start;
      notices_.push_back({.kind = QueueNotice::Kind::kWaiting, .message = "cannot take jobs, retrying: " + error.ToString()});
      FlushNotices(guard);
    }
    changed_.wait_for(guard, std::max(kQueueRetryPause, error.retry_after()), [this] { return stopping_; });
  }
}

Error QueueWorker::TakeOnce(Guard& guard, v1::TakeRequest& request) {
  std::vector<PendingOutcome> sent = NextOutcomes();
  request.set_max_jobs(FreeSlots());
  request.clear_outcomes();
  for (const PendingOutcome& pending : sent) *request.add_outcomes() = pending.outcome;
  if (!outcomes_.empty()) changed_.notify_all();
  guard.unlock();
  const Duration timeout = kTakeWait + std::min(client_.options().call_timeout, client_.options().attempt_timeout);
  v1::TakeResponse response;
  Error error = client_.Call(request, &response, {.timeout = timeout});
  guard.lock();
  if (!error.ok()) {
    Requeue(std::move(sent));
    return error;
  }
  request.set_existing_only(true);
  ApplyResults(sent, response.results());
  Accept(response);
  FlushNotices(guard);
  if (options_.on_idle && response.jobs().empty() && leases_.empty() && !stopping_) {
    guard.unlock();
    options_.on_idle();
    guard.lock();
  }
  return {};
}

void QueueWorker::Accept(v1::TakeResponse& response) {
  // Each response repeats the notices that still hold.
  std::vector<std::string> messages;
  for (const v1::QueueNotice& notice : response.notices()) {
    messages.push_back(notice.message());
    if (std::ranges::find(last_notices_, notice.message()) != last_notices_.end()) continue;
    notices_.push_back({.kind = static_cast<QueueNotice::Kind>(notice.kind()), .message = notice.message()});
  }
  last_notices_ = std::move(messages);

  const MonotonicTime extend_at = client_.clock().Now() + options_.lease / kExtensionsPerLease;
  for (v1::Job& job : *response.mutable_jobs()) {
    const LeaseId id = next_lease_++;
    if (job.suspect()) suspect_ = id;
    leases_.emplace(id, Lease{.job = std::move(job), .extend_at = extend_at});
    extend_at_ = std::min(extend_at_, extend_at);
    queued_.push_back(id);
    --jobs_left_;
    startable_.notify_one();
  }
  if (stopping_) Stop({});
  const size_t handlers = std::min(static_cast<size_t>(running_) + queued_.size(), static_cast<size_t>(options_.parallel));
  while (threads_.size() < 1 + handlers) threads_.emplace_back([this] { RunHandlers(); });
  changed_.notify_all();
}

Error QueueWorker::Drain(Guard& guard) {
  changed_.wait(guard, [this] { return running_ == 0 && queued_.empty(); });
  const Duration timeout = error_.ok() ? client_.options().call_timeout : std::min(client_.options().call_timeout, kDrainAfterError);
  if (changed_.wait_for(guard, timeout, [this] { return leases_.empty(); }) || !error_.ok()) return error_;
  return Error(ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kIfIdempotent,
               "queue " + options_.queue + ": the outcomes of " + std::to_string(leases_.size()) +
                   " jobs were not acknowledged; these jobs may be redelivered");
}

int32_t QueueWorker::FreeSlots() const {
  if (TakesNoMore() || suspect_) return 0;
  return static_cast<int32_t>(std::clamp<int64_t>(options_.parallel - running_ - std::ssize(queued_), 0, jobs_left_));
}

// --- Handlers

void QueueWorker::RunHandlers() {
  Guard guard(mutex_);
  while (true) {
    startable_.wait(guard, [this] { return closed_ || CanStartJob(); });
    if (closed_) return;
    const LeaseId id = queued_.front();
    queued_.pop_front();
    Lease& lease = leases_.at(id);
    ++running_;
    guard.unlock();
    const std::optional<JobOutcome> outcome = Handle(lease);
    guard.lock();
    --running_;
    Finish(id, outcome);
  }
}

// A suspect waits until the other jobs have ended and their outcomes are acknowledged: they would be lost if it killed the process.
// It does not wait for a long job, which would idle the other slots.
bool QueueWorker::CanStartJob() const {
  if (queued_.empty()) return false;
  if (queued_.front() != suspect_) return true;
  return std::ranges::all_of(leases_,
                             [this](const auto& one) { return one.first == suspect_ || (one.second.extended && !one.second.handled); });
}

std::optional<JobOutcome> QueueWorker::Handle(Lease& lease) {
  const Job job = JobOf(lease.job);
  v1::CommitRequest request;
  Transaction transaction(request);
  JobOutcome outcome;
  std::optional<std::string> failure;
  try {
    outcome = handler_(job, transaction);
  } catch (const std::exception& exception) {
    failure = exception.what();
  } catch (...) {
    failure = "the handler threw an exception that is not a std::exception";
  }
  if (!failure && outcome.kind == JobOutcome::Kind::kDone && !transaction.error().ok()) failure = transaction.error().ToString();
  if (failure) {
    Report({.kind = QueueNotice::Kind::kFailed, .message = JobName(job) + " failed: " + *failure});
    return JobOutcome::Retry(*failure);
  }
  if (outcome.kind != JobOutcome::Kind::kDone || request.writes().empty()) return outcome;
  {
    const std::lock_guard lock(mutex_);
    lease.handled = true;
  }
  request.set_queue(options_.queue);
  request.add_receipts(lease.job.receipt());
  return Commit(job, request);
}

// After an unknown outcome it is safe to retry the job: either the commit or the retry takes effect, never both.
std::optional<JobOutcome> QueueWorker::Commit(const Job& job, const v1::CommitRequest& request) {
  v1::CommitResponse response;
  if (const Error error = client_.Call(request, &response); !error.ok()) {
    if (IsMisconfigured(error)) {
      const std::lock_guard lock(mutex_);
      Stop(error);
      return JobOutcome::Release();
    }
    Report({.kind = QueueNotice::Kind::kFailed, .message = "the commit of " + JobName(job) + " failed: " + error.ToString()});
    return JobOutcome::Retry(error.ToString());
  }
  if (!response.committed()) {
    Report({.kind = QueueNotice::Kind::kStale, .message = "the commit of " + JobName(job) + " is stale: " + response.message()});
  }
  return std::nullopt;
}

// --- The settler

void QueueWorker::RunSettler() {
  // A frozen node must leave time to extend the leases through another. The timeout doubles, in case the whole cluster is slow.
  const Duration longest = std::max(client_.options().attempt_timeout, kSettleTimeoutMin);
  const Duration shortest = std::clamp<Duration>(options_.lease / kExtensionsPerLease, kSettleTimeoutMin, longest);
  Duration timeout = shortest;
  Guard guard(mutex_);
  while (!closed_) {
    if (!SettlerHasOutcomes() && client_.clock().Now() < extend_at_) {
      // NOLINTNEXTLINE(bugprone-spuriously-wake-up-functions): the loop checks again
      changed_.wait_until(guard, std::min(extend_at_, client_.clock().Now() + kJobLeaseMax));
      continue;
    }
    const Error error = SettleOnce(guard, timeout);
    timeout = error.ok() ? shortest : std::min(2 * timeout, longest);
    if (!error.ok()) changed_.wait_for(guard, std::max(kQueueRetryPause, error.retry_after()), [this] { return closed_; });
  }
}

Error QueueWorker::SettleOnce(Guard& guard, Duration timeout) {
  std::vector<PendingOutcome> sent = DueExtensions();
  std::ranges::move(NextOutcomes(), std::back_inserter(sent));
  if (sent.empty()) return {};
  v1::SettleRequest request;
  request.set_queue(options_.queue);
  for (const PendingOutcome& pending : sent) *request.add_outcomes() = pending.outcome;
  guard.unlock();
  v1::SettleResponse response;
  Error error = client_.Call(request, &response, {.timeout = timeout});
  guard.lock();
  if (error.ok()) {
    ApplyResults(sent, response.results());
  } else if (WorthAnotherAttempt(error, /*idempotent=*/true)) {
    Requeue(std::move(sent));
  } else {
    Stop(error);
    ApplyResults(sent, {});  // drops them: the worker ends with this error
  }
  FlushNotices(guard);
  return error;
}

// Leases that are due soon are extended early, so that one call serves many. `extend_at_` moves on once none is due.
std::vector<QueueWorker::PendingOutcome> QueueWorker::DueExtensions() {
  const MonotonicTime now = client_.clock().Now();
  std::vector<PendingOutcome> extensions;
  if (now < extend_at_) return extensions;
  extend_at_ = MonotonicTime::max();
  for (const auto& [id, lease] : leases_) extend_at_ = std::min(extend_at_, lease.extend_at);
  if (now < extend_at_) return extensions;
  const MonotonicTime soon = now + options_.lease / kExtensionsPerLease / 2;
  for (const auto& [id, lease] : leases_) {
    if (lease.extend_at > soon || extensions.size() == kCallExtensionsMax) continue;
    v1::Outcome extension;
    extension.set_receipt(lease.job.receipt());
    extension.set_kind(v1::OUTCOME_KIND_EXTEND);
    extension.set_lease_ms(static_cast<int32_t>(group_support::Millis(options_.lease)));
    extensions.push_back({.lease = id, .outcome = std::move(extension)});
  }
  return extensions;
}

// --- Any thread

void QueueWorker::Finish(LeaseId id, const std::optional<JobOutcome>& outcome) {
  if (suspect_ == id) suspect_.reset();
  if (outcome) {
    Lease& lease = leases_.at(id);
    lease.handled = true;
    outcomes_.push_back({.lease = id, .outcome = OutcomeMessage(lease.job.receipt(), *outcome)});
  } else {
    leases_.erase(id);
  }
  changed_.notify_all();
}

std::vector<QueueWorker::PendingOutcome> QueueWorker::NextOutcomes() {
  std::vector<PendingOutcome> next;
  for (; !outcomes_.empty() && next.size() < kCallOutcomesMax; outcomes_.pop_front()) next.push_back(std::move(outcomes_.front()));
  return next;
}

void QueueWorker::ApplyResults(const std::vector<PendingOutcome>& sent, const Results& results) {
  for (int i = 0; i < std::ssize(sent); ++i) {
    const PendingOutcome& pending = sent[static_cast<size_t>(i)];
    const bool stale = i < results.size() && results[i] == v1::OUTCOME_RESULT_STALE;
    if (pending.outcome.kind() == v1::OUTCOME_KIND_EXTEND) {
      OnExtended(pending.lease, stale);
      continue;
    }
    if (stale) {
      notices_.push_back({.kind = QueueNotice::Kind::kStale,
                          .message = "the outcome of " + JobName(JobOf(leases_.at(pending.lease).job)) +
                                     " is stale, and had no effect: its lease has expired, or the job was deleted"});
    }
    leases_.erase(pending.lease);
  }
  if (suspect_) startable_.notify_one();
  changed_.notify_all();
}

void QueueWorker::OnExtended(LeaseId id, bool stale) {
  const auto found = leases_.find(id);
  if (found == leases_.end()) return;
  Lease& lease = found->second;
  lease.extended = true;
  lease.extend_at = stale ? MonotonicTime::max() : client_.clock().Now() + options_.lease / kExtensionsPerLease;
  if (!stale || lease.handled) return;
  notices_.push_back({.kind = QueueNotice::Kind::kStale,
                      .message = "the lease of " + JobName(JobOf(lease.job)) + " is stale; another worker may run this job too"});
  if (std::erase(queued_, id) != 0) Finish(id, std::nullopt);
}

// An extension stays due without this.
void QueueWorker::Requeue(std::vector<PendingOutcome> unanswered) {
  for (PendingOutcome& pending : unanswered) {
    if (pending.outcome.kind() != v1::OUTCOME_KIND_EXTEND) outcomes_.push_back(std::move(pending));
  }
  changed_.notify_all();
}

void QueueWorker::Stop(const Error& error) {
  if (error_.ok()) error_ = error;
  stopping_ = true;
  for (const LeaseId id : std::exchange(queued_, {})) Finish(id, JobOutcome::Release());
  changed_.notify_all();
}

void QueueWorker::FlushNotices(Guard& guard) {
  if (notices_.empty()) return;
  const std::vector<QueueNotice> notices = std::exchange(notices_, {});
  guard.unlock();
  for (const QueueNotice& notice : notices) Report(notice);
  guard.lock();
}

void QueueWorker::Report(const QueueNotice& notice) {
  const std::lock_guard lock(report_mutex_);
  if (options_.on_notice) return options_.on_notice(notice);
  std::clog << "flotilla: queue " + options_.queue + ": " + notice.message + "\n";
}

}  // namespace flotilla::client
