// Threads for work that would hold up the event loop. Event loop thread only.
//
//   const Task<void> decode = workers.Run([&] { json = Decode(bytes); });
//   co_await decode;
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "client/gateway/net/event_loop.h"
#include "client/gateway/net/task.h"

namespace flotilla::gateway {

class Workers {
 public:
  // `loop` outlives the workers, and they outlive their tasks. Threads start when they are needed.
  Workers(EventLoop& loop, size_t threads_max) : loop_(loop), threads_max_(threads_max) {}

  // Jobs start in order. A job may use what belongs to the task that awaits it, and nothing else of the event loop.
  Task<void> Run(std::function<void()> job);

 private:
  void Work(const std::stop_token& stop);

  EventLoop& loop_;
  const size_t threads_max_;
  size_t jobs_in_flight_ = 0;
  std::mutex mutex_;
  std::condition_variable_any has_jobs_;
  std::deque<std::function<void()>> jobs_;  // guarded by mutex_
  std::vector<std::jthread> threads_;       // last, so that they are joined first
};

}  // namespace flotilla::gateway
