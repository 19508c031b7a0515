#include "server/tier/remote_log.h"

#include <algorithm>

namespace flotilla::tier {
namespace {

// Uploads are paid for when they end. The rate limit credits this much of the time before.
constexpr Duration kUploadBurst = std::chrono::seconds(1);

}  // namespace

RemoteLog::RemoteLog(const Options& options, const Surroundings& around, raft::Executor& executor, const Clock& clock, Random random)
    : options_(options),
      around_(around),
      executor_(executor),
      clock_(clock),
      random_(random),
      store_(around.store, clock),
      reads_(options.cache_bytes, around.readers, executor, clock) {}

void RemoteLog::Tick() {
  StartJobs(uploads_);
  reads_.Tick();
}

void RemoteLog::Enqueue(Queue& queue, std::function<void()> start) {
  queue.waiting.push_back(std::move(start));
  StartJobs(queue);
}

void RemoteLog::Finish(Queue& queue) {
  --queue.running;
  StartJobs(queue);
}

void RemoteLog::StartJobs(Queue& queue) {
  for (; !queue.waiting.empty() && queue.running < queue.running_max && queue.paused_until <= clock_.Now(); queue.waiting.pop_front()) {
    ++queue.running;
    queue.waiting.front()();
  }
}

void RemoteLog::Throttle(uint64_t uploaded_bytes) {
  const std::chrono::duration<double> cost(static_cast<double>(uploaded_bytes) / static_cast<double>(options_.upload_bytes_per_second));
  uploads_.paused_until = std::max(uploads_.paused_until, clock_.Now() - kUploadBurst) + std::chrono::duration_cast<Duration>(cost);
}

}  // namespace flotilla::tier
