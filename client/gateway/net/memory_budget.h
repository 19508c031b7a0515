// A limit on the bytes that all connections hold together. Waiters are served in FIFO order. Any thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <utility>

#include "client/gateway/net/wait.h"

namespace flotilla::gateway {

class MemoryBudget {
 public:
  // Returns its bytes to the budget when it is destroyed. The budget outlives it.
  class Reservation {
   public:
    Reservation() = default;
    Reservation(Reservation&& other) noexcept : budget_(other.budget_), bytes_(std::exchange(other.bytes_, 0)) {}
    Reservation& operator=(Reservation&& other) noexcept;
    ~Reservation() { ShrinkTo(0); }

    // Does nothing if the reservation is not larger than `bytes`.
    void ShrinkTo(size_t bytes);

   private:
    friend class MemoryBudget;
    Reservation(MemoryBudget* budget, size_t bytes) : budget_(budget), bytes_(bytes) {}

    MemoryBudget* budget_ = nullptr;
    size_t bytes_ = 0;
  };

  explicit MemoryBudget(size_t capacity_bytes) : capacity_bytes_(capacity_bytes) {}

  // Waits until `bytes` are free. More than the capacity counts as the capacity. Nothing: the wait was cancelled or timed out.
  // A task that waits while it holds a reservation of the same budget can deadlock. `loop` is the caller's.
  Task<std::optional<Reservation>> Reserve(EventLoop& loop, size_t bytes, std::stop_token stop, MonotonicTime deadline = kNoDeadline);
  // Accounts for `bytes` without waiting, even beyond the capacity.
  Reservation Take(size_t bytes);
  size_t free_bytes() const { return capacity_bytes_ - std::min(used_bytes(), capacity_bytes_); }
  size_t used_bytes() const { return used_bytes_; }
  bool has_waiters() const;

 private:
  struct Waiter;

  // Takes `bytes` if they are free, and it is the turn of `waiter`. Null: a task that does not wait yet.
  bool TryTake(size_t bytes, const Waiter* waiter);
  void NotifyFirst();

  const size_t capacity_bytes_;
  std::atomic<size_t> used_bytes_ = 0;
  mutable std::mutex mutex_;
  std::list<std::shared_ptr<Waiter>> waiters_;  // guarded by mutex_
};

}  // namespace flotilla::gateway
