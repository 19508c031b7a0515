// The gateway's coroutine type. Event loop thread only.
//
//   Task<int> Sum(Cluster& cluster) {
//     std::vector<Task<int>> tasks = ...;
//     const Task<std::vector<int>> all = WhenAll(std::move(tasks));
//     const std::vector<int> counts = co_await all;
//     co_return std::accumulate(counts.begin(), counts.end(), 0);
//   }
//
// A task starts when it is awaited or started, and must then run to its end. Cancellation is cooperative: every wait takes a
// std::stop_token. Reference parameters must outlive the task. ../README.md lists the forms of co_await that GCC 12 compiles correctly.
#pragma once

#include <glog/logging.h>

#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <utility>
#include <vector>

namespace flotilla::gateway {
namespace task_internal {

template <typename T>
class ReturnValue {
 public:
  void return_value(T value) { value_.emplace(std::move(value)); }
  T Take() { return std::move(value_).value(); }

 private:
  std::optional<T> value_;
};

template <>
class ReturnValue<void> {
 public:
  void return_void() {}
  void Take() {}
};

struct ResumeContinuation {
  bool await_ready() const noexcept { return false; }
  template <typename Promise>
  std::coroutine_handle<> await_suspend(std::coroutine_handle<Promise> finished) const noexcept {
    return finished.promise().continuation;
  }
  void await_resume() const noexcept {}
};

}  // namespace task_internal

template <typename T>
class [[nodiscard]] Task {
 public:
  struct promise_type : task_internal::ReturnValue<T> {
    // The constructor keeps the compiler from initializing the promise as an aggregate, from the coroutine's arguments.
    promise_type() : continuation(std::noop_coroutine()) {}
    Task get_return_object() { return Task(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() const noexcept { return {}; }
    task_internal::ResumeContinuation final_suspend() const noexcept { return {}; }
    void unhandled_exception() const noexcept { std::terminate(); }

    std::coroutine_handle<> continuation;
    bool started = false;
  };
  using Handle = std::coroutine_handle<promise_type>;

  // A task that ends without suspending returns through await_ready. Symmetric transfer would grow the stack in unoptimized builds.
  struct Awaiter {
    bool await_ready() const {
      StartOnce(handle);
      return handle.done();
    }
    void await_suspend(std::coroutine_handle<> waiting) const { handle.promise().continuation = waiting; }
    T await_resume() const { return handle.promise().Take(); }

    Handle handle;
  };

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&&) = delete;
  ~Task() {
    if (!handle_) return;
    CHECK(!handle_.promise().started || handle_.done()) << "a running task was destroyed; await it first";
    handle_.destroy();
  }

  // Runs the task up to its first suspension. The caller continues concurrently, and awaits the task later.
  void Start() const { StartOnce(handle_); }
  // At most once.
  Awaiter operator co_await() const { return Awaiter{handle_}; }

 private:
  explicit Task(Handle handle) : handle_(handle) {}
  static void StartOnce(Handle handle) {
    if (!std::exchange(handle.promise().started, true)) handle.resume();
  }

  Handle handle_;
};

// Starts the tasks in order, and returns their results in the same order when all have ended.
template <typename T>
Task<std::vector<T>> WhenAll(std::vector<Task<T>> tasks) {
  for (const Task<T>& task : tasks) task.Start();
  std::vector<T> results;
  results.reserve(tasks.size());
  for (const Task<T>& task : tasks) {
    T result = co_await task;
    results.push_back(std::move(result));
  }
  co_return std::move(results);
}

// At most `concurrency_max` tasks run at a time; it is not 0.
inline Task<void> WhenAll(std::vector<Task<void>> tasks, size_t concurrency_max = SIZE_MAX) {
  size_t started = 0;
  for (size_t ended = 0; ended < tasks.size(); ++ended) {
    for (; started < tasks.size() && started - ended < concurrency_max; ++started) tasks[started].Start();
    const Task<void>& oldest = tasks[ended];
    co_await oldest;
  }
}

}  // namespace flotilla::gateway
