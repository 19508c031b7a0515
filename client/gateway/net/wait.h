// How tasks wait: for a condition, a time, or other tasks. Event loop thread only, which includes std::stop_source::request_stop.
//
//   while (queue.empty()) {
//     const bool in_time = co_await not_empty.Wait(stop, deadline);
//     if (!in_time) co_return;
//   }
#pragma once

#include <cstddef>
#include <memory>
#include <stop_token>
#include <vector>

#include "client/gateway/net/event_loop.h"
#include "client/gateway/net/task.h"

namespace flotilla::gateway {

// A condition variable for tasks. Outlives its waiters.
class Condition {
 public:
  explicit Condition(EventLoop& loop) : loop_(loop) {}
  Condition(const Condition&) = delete;
  Condition& operator=(const Condition&) = delete;

  // Waits for the next NotifyAll. False: the wait was cancelled or timed out.
  Task<bool> Wait(std::stop_token stop, MonotonicTime deadline);
  // The same without cancellation or timeout.
  Task<void> Wait();
  // The waiters resume later, never inside this call.
  void NotifyAll();

 private:
  class Waiter;

  EventLoop& loop_;
  std::vector<Waiter*> waiters_;
};

// A mutex for tasks, which may wait while they hold it. Outlives its locks.
class Mutex {
 public:
  struct Unlock {
    void operator()(Mutex* mutex) const;
  };
  using Lock = std::unique_ptr<Mutex, Unlock>;

  explicit Mutex(EventLoop& loop) : unlocked_(loop) {}
  // Null: the wait was cancelled or timed out.
  Task<Lock> Acquire(std::stop_token stop, MonotonicTime deadline);

 private:
  Condition unlocked_;
  bool locked_ = false;
};

// False: the sleep was cancelled.
Task<bool> Sleep(EventLoop& loop, Duration duration, std::stop_token stop);
// Lets other connections run. Call it between the steps of CPU-heavy work.
Task<void> Yield(EventLoop& loop);
// Runs the loop until `task` has ended.
void RunUntilDone(EventLoop& loop, Task<void> task);

// Runs any number of tasks concurrently, and frees each one when it ends. Join before destroying the group.
class TaskGroup {
 public:
  explicit TaskGroup(EventLoop& loop) : emptied_(loop) {}
  ~TaskGroup() { CHECK_EQ(size_, size_t{0}) << "a task group was destroyed without Join"; }

  // Runs the task up to its first suspension.
  void Spawn(Task<void> task);
  Task<void> Join();
  size_t size() const { return size_; }

 private:
  struct Detached;
  Detached Run(Task<void> task);

  Condition emptied_;
  size_t size_ = 0;
};

// A callback for std::stop_callback that passes a cancellation on to another source.
struct RequestStop {
  void operator()() const { source->request_stop(); }
  std::stop_source* source;
};

}  // namespace flotilla::gateway
