#include "client/gateway/net/memory_budget.h"

#include <algorithm>

namespace flotilla::gateway {

struct MemoryBudget::Waiter {
  explicit Waiter(EventLoop& own_loop) : loop(own_loop), turn(own_loop) {}

  EventLoop& loop;
  Condition turn;
};

MemoryBudget::Reservation& MemoryBudget::Reservation::operator=(Reservation&& other) noexcept {
  if (this == &other) return *this;
  ShrinkTo(0);
  budget_ = other.budget_;
  bytes_ = std::exchange(other.bytes_, 0);
  return *this;
}

void MemoryBudget::Reservation::ShrinkTo(size_t bytes) {
  if (bytes >= bytes_) return;
  budget_->used_bytes_ -= bytes_ - bytes;
  bytes_ = bytes;
  budget_->NotifyFirst();
}

Task<std::optional<MemoryBudget::Reservation>> MemoryBudget::Reserve(EventLoop& loop, size_t bytes, std::stop_token stop,
                                                                     MonotonicTime deadline) {
  const size_t wanted = std::min(bytes, capacity_bytes_);
  if (TryTake(wanted, nullptr)) co_return Reservation(this, wanted);
  const auto waiter = std::make_shared<Waiter>(loop);
  Condition& turn = waiter->turn;
  std::unique_lock lock(mutex_);
  const auto place = waiters_.insert(waiters_.end(), waiter);
  lock.unlock();
  bool waiting = true;
  while (waiting && !TryTake(wanted, waiter.get())) {
    const bool notified = co_await turn.Wait(stop, deadline);
    waiting = notified;
  }
  lock.lock();
  waiters_.erase(place);
  lock.unlock();
  NotifyFirst();
  if (!waiting) co_return std::nullopt;
  co_return Reservation(this, wanted);
}

MemoryBudget::Reservation MemoryBudget::Take(size_t bytes) {
  used_bytes_ += bytes;
  return {this, bytes};
}

bool MemoryBudget::has_waiters() const {
  const std::lock_guard lock(mutex_);
  return !waiters_.empty();
}

bool MemoryBudget::TryTake(size_t bytes, const Waiter* waiter) {
  const std::lock_guard lock(mutex_);
  if (waiter != (waiters_.empty() ? nullptr : waiters_.front().get()) || used_bytes_ + bytes > capacity_bytes_) return false;
  used_bytes_ += bytes;
  return true;
}

// A waiter does not return to its loop between TryTake and its wait, so it misses no notification.
void MemoryBudget::NotifyFirst() {
  const std::lock_guard lock(mutex_);
  if (!waiters_.empty()) waiters_.front()->loop.Post([first = waiters_.front()] { first->turn.NotifyAll(); });
}

}  // namespace flotilla::gateway
