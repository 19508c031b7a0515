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
  // Starts the threads. `name` is what tools show, up to 15 characters of it.
  ThreadPool(const std::string& name, size_t threads);
  ~ThreadPool() override { Stop(); }

  // Waits for the work that is running, and drops the rest. May be called again, not by the work itself.
  void Stop();
  void Post(std::function<void()> work) override;

 private:
  // Empty: the pool stops.
  std::function<void()> Take();

  Mutex mutex_;
  ConditionVariable posted_;
  std::deque<std::function<void()>> queue_ FLOTILLA_GUARDED_BY(mutex_);
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace flotilla::raft
