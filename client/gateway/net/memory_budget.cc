#include "client/gateway/net/memory_budget.h"

#include <algorithm>

namespace flotilla::gateway {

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

Task<std::optional<MemoryBudget::Reservation>> MemoryBudget::Reserve(size_t bytes, std::stop_token stop, MonotonicTime deadline) {
  const size_t wanted = std::min(bytes, capacity_bytes_);
  const auto self = waiters_.emplace(waiters_.end(), loop_);
  Condition& turn = *self;
  bool waiting = true;
  while (waiting && (self != waiters_.begin() || used_bytes_ + wanted > capacity_bytes_)) {
    const bool notified = co_await turn.Wait(stop, deadline);
    waiting = notified;
  }
  waiters_.erase(self);
  NotifyFirst();
  if (!waiting) co_return std::nullopt;
  co_return Take(wanted);
}

MemoryBudget::Reservation MemoryBudget::Take(size_t bytes) {
  used_bytes_ += bytes;
  return {this, bytes};
}

void MemoryBudget::NotifyFirst() {
  if (!waiters_.empty()) waiters_.front().NotifyAll();
}

}  // namespace flotilla::gateway
