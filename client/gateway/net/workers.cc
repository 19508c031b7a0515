#include "client/gateway/net/workers.h"

#include <utility>

#include "client/gateway/net/wait.h"

namespace flotilla::gateway {

Task<void> Workers::Run(std::function<void()> job) {
  Condition done(loop_);
  const std::function<void()> notify = [&done] { done.NotifyAll(); };
  {
    const std::lock_guard lock(mutex_);
    jobs_.emplace_back([this, &job, notify] {
      job();
      loop_.Post(notify);
    });
  }
  has_jobs_.notify_one();
  if (++jobs_in_flight_ > threads_.size() && threads_.size() < threads_max_) threads_.emplace_back(std::bind_front(&Workers::Work, this));
  co_await done.Wait();
  --jobs_in_flight_;
}

void Workers::Work(const std::stop_token& stop) {
  while (true) {
    std::unique_lock lock(mutex_);
    if (!has_jobs_.wait(lock, stop, [this] { return !jobs_.empty(); })) return;
    const std::function<void()> job = std::move(jobs_.front());
    jobs_.pop_front();
    lock.unlock();
    job();
  }
}

}  // namespace flotilla::gateway
