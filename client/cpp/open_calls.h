// The calls and streams in flight on one connection. Any thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "client/cpp/connection.h"

namespace flotilla::client {

class OpenCalls {
 public:
  // A call is removed before it is destroyed.
  void Add(const std::shared_ptr<PendingCall>& call) {
    const std::lock_guard lock(mutex_);
    calls_[call.get()] = call;
  }
  void Remove(const PendingCall* call) {
    const std::lock_guard lock(mutex_);
    calls_.erase(call);
    if (calls_.empty()) none_.notify_all();  // under the lock: whoever waits destroys this
  }
  std::vector<std::shared_ptr<PendingCall>> All() {
    const std::lock_guard lock(mutex_);
    std::vector<std::shared_ptr<PendingCall>> all;
    all.reserve(calls_.size());
    for (const auto& [key, call] : calls_) all.emplace_back(call);
    return all;
  }
  bool AnyWaits() {
    const std::lock_guard lock(mutex_);
    return std::any_of(calls_.begin(), calls_.end(), [](const auto& row) { return row.first->mode() != CallMode::kIdle; });
  }
  void WaitUntilEmpty() {
    std::unique_lock lock(mutex_);
    none_.wait(lock, [this] { return calls_.empty(); });
  }

  // The node has sent a message.
  void NoteMessage() { heard_.store(true, std::memory_order_relaxed); }
  bool TakeHeard() { return heard_.exchange(false, std::memory_order_relaxed); }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  std::map<const PendingCall*, std::weak_ptr<PendingCall>> calls_;  // guarded by mutex_
  std::atomic<bool> heard_ = false;
};

}  // namespace flotilla::client
