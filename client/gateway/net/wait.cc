#include "client/gateway/net/wait.h"

#include <optional>
#include <utility>

namespace flotilla::gateway {
namespace {

// Suspends a coroutine and stores its handle.
struct SuspendInto {
  bool await_ready() const { return false; }
  void await_suspend(std::coroutine_handle<> handle) const { *slot = handle; }
  void await_resume() const {}

  std::coroutine_handle<>* slot;
};

// Suspends a coroutine and queues its resumption.
struct Reschedule {
  bool await_ready() const { return false; }
  void await_suspend(std::coroutine_handle<> handle) const {
    loop->Post([handle] { handle.resume(); });
  }
  void await_resume() const {}

  EventLoop* loop;
};

Task<void> RunThenStop(EventLoop& loop, Task<void> task) {
  co_await Yield(loop);  // Run would forget a Stop that came before it
  co_await task;
  loop.Stop();
}

}  // namespace

// One suspended Wait. The first of notification, cancellation and timeout resumes it.
class Condition::Waiter {
 public:
  // `stop` is not requested yet.
  Waiter(Condition& condition, const std::stop_token& stop, MonotonicTime deadline) : condition_(condition), on_stop_(stop, Waker{this}) {
    condition_.waiters_.push_back(this);
    if (deadline != kNoDeadline) timer_.emplace(condition_.loop_, deadline, Waker{this});
  }
  ~Waiter() { std::erase(condition_.waiters_, this); }

  std::coroutine_handle<>* slot() { return &handle_; }
  void Wake() {
    const std::coroutine_handle<> handle = std::exchange(handle_, nullptr);
    if (handle) condition_.loop_.Post([handle] { handle.resume(); });
  }

 private:
  struct Waker {
    void operator()() const { waiter->Wake(); }
    Waiter* waiter;
  };

  Condition& condition_;
  std::coroutine_handle<> handle_;
  std::stop_callback<Waker> on_stop_;
  std::optional<Timer> timer_;
};

Task<bool> Condition::Wait(std::stop_token stop, MonotonicTime deadline) {
  if (stop.stop_requested() || loop_.Now() >= deadline) co_return false;
  Waiter waiter(*this, stop, deadline);
  const SuspendInto suspend{waiter.slot()};
  co_await suspend;
  co_return !stop.stop_requested() && loop_.Now() < deadline;
}

Task<void> Condition::Wait() {
  const std::stop_token never;
  co_await Wait(never, kNoDeadline);
}

void Condition::NotifyAll() {
  for (Waiter* waiter : waiters_) waiter->Wake();
}

void Mutex::Unlock::operator()(Mutex* mutex) const {
  mutex->locked_ = false;
  mutex->unlocked_.NotifyAll();
}

Task<Mutex::Lock> Mutex::Acquire(std::stop_token stop, MonotonicTime deadline) {
  while (locked_) {
    const bool in_time = co_await unlocked_.Wait(stop, deadline);
    if (!in_time) co_return nullptr;
  }
  locked_ = true;
  co_return Lock(this);
}

Task<bool> Sleep(EventLoop& loop, Duration duration, std::stop_token stop) {
  Condition never(loop);
  const MonotonicTime deadline = loop.Now() + duration;
  co_await never.Wait(stop, deadline);
  co_return !stop.stop_requested();
}

Task<void> Yield(EventLoop& loop) {
  const Reschedule reschedule{&loop};
  co_await reschedule;
}

void RunUntilDone(EventLoop& loop, Task<void> task) {
  const Task<void> root = RunThenStop(loop, std::move(task));
  root.Start();
  loop.Run();
}

// A coroutine that starts at once and frees its own frame.
struct TaskGroup::Detached {
  struct promise_type {
    Detached get_return_object() const { return {}; }
    std::suspend_never initial_suspend() const noexcept { return {}; }
    std::suspend_never final_suspend() const noexcept { return {}; }
    void return_void() const {}
    void unhandled_exception() const noexcept { std::terminate(); }
  };
};

TaskGroup::Detached TaskGroup::Run(Task<void> task) {
  ++size_;
  co_await task;
  if (--size_ == 0) emptied_.NotifyAll();
}

void TaskGroup::Spawn(Task<void> task) { Run(std::move(task)); }

Task<void> TaskGroup::Join() {
  while (size_ > 0) {
    co_await emptied_.Wait();
  }
}

}  // namespace flotilla::gateway
