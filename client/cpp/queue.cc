#include "client/cpp/queue.h"

#include <algorithm>

#include "client/cpp/queue_worker.h"

namespace flotilla::client {

Error Work(Client& client, const WorkerOptions& options, const std::function<JobOutcome(const Job&)>& handler) {
  return ProcessJobs(client, options, [&handler](const Job& job, Transaction& /*unused*/) { return handler(job); });
}

Error ProcessJobs(Client& client, const WorkerOptions& options, const std::function<JobOutcome(const Job&, Transaction&)>& handler) {
  return QueueWorker(client, options, handler).Run();
}

NotBefore NotBefore::After(Duration delay) {
  // The clock's milliseconds are rounded down, and a job must never be early.
  return NotBefore(SystemClock().WallMillis() + 1 + std::chrono::ceil<std::chrono::milliseconds>(delay).count());
}

NotBefore::NotBefore(int64_t timestamp_ms)
    : value_(std::to_string(std::max<int64_t>(timestamp_ms, 0))), header_{.key = kHeader, .value = value_} {}

}  // namespace flotilla::client
