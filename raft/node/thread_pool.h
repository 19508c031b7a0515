// Threads that take blocking work from one queue, oldest first. Pieces of work run concurrently.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "raft/node/executor.h"
#include "storage/base/mutex.h"

namespace flotilla::raft {

class ThreadPool final : public Executor {
 public:
  // Starts `threads`. Work that finds them all busy starts another, up to `threads_max`. Tools show 15 characters of `name`.
  ThreadPool(const std::string& name, size_t threads, size_t threads_max = 0);
  ~ThreadPool() override { Stop(); }

  // Waits for the work that is running, and drops the rest. May be called again, not by the work itself.
  void Stop();
  void Post(std::function<void()> work) override;

 private:
  void StartThread() FLOTILLA_REQUIRES(mutex_);
  // Empty: the pool stops.
  std::function<void()> Take();

  const std::string name_;
  const size_t threads_max_;
  Mutex mutex_;
  ConditionVariable posted_;
  std::deque<std::function<void()>> queue_ FLOTILLA_GUARDED_BY(mutex_);
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  size_t idle_ FLOTILLA_GUARDED_BY(mutex_) = 0;
  std::vector<std::thread> threads_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::raft
