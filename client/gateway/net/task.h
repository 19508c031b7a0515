// The gateway's coroutine type. Event loop thread only.
//
//   Task<int> Sum(Cluster& cluster) {
//     const Task<std::vector<int>> all = MapConcurrently<int>(100, 8, [&cluster](size_t i) { return Count(cluster, i); });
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
#include <deque>
#include <exception>
#include <functional>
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

// Runs make_task(0) to make_task(count - 1), at most `concurrency_max` at a time; it is not 0. The tasks start in order. Each is made
// when it starts, so a request with many items does not allocate a task for each at once.
inline Task<void> ForEachConcurrently(size_t count, size_t concurrency_max, std::function<Task<void>(size_t)> make_task) {
  std::deque<Task<void>> in_flight;
  size_t started = 0;
  for (size_t ended = 0; ended < count; ++ended) {
    for (; started < count && in_flight.size() < concurrency_max; ++started) in_flight.emplace_back(make_task(started)).Start();
    const Task<void>& oldest = in_flight.front();
    co_await oldest;
    in_flight.pop_front();
  }
}

namespace task_internal {

template <typename T>
Task<void> AwaitInto(Task<T> task, T* result) {
  T value = co_await task;
  *result = std::move(value);
}

}  // namespace task_internal

// ForEachConcurrently for tasks with results, which it returns in order.
template <typename T>
Task<std::vector<T>> MapConcurrently(size_t count, size_t concurrency_max, std::function<Task<T>(size_t)> make_task) {
  std::vector<T> results(count);
  const Task<void> all =
      ForEachConcurrently(count, concurrency_max, [&](size_t i) { return task_internal::AwaitInto(make_task(i), &results[i]); });
  co_await all;
  co_return std::move(results);
}

// ForEachConcurrently for tasks that are already made.
inline Task<void> WhenAll(std::vector<Task<void>> tasks, size_t concurrency_max = SIZE_MAX) {
  const Task<void> all = ForEachConcurrently(tasks.size(), concurrency_max, [&tasks](size_t i) { return std::move(tasks[i]); });
  co_await all;
}

}  // namespace flotilla::gateway
