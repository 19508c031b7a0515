#pragma once

#include <deque>
#include <functional>

#include "raft/node/executor.h"

namespace flotilla::raft {

// Work that waits until the scene runs it.
class ManualExecutor final : public Executor {
 public:
  void Post(std::function<void()> work) override { work_.push_back(std::move(work)); }
  bool RunOne() {
    if (work_.empty()) return false;
    const std::function<void()> work = std::move(work_.front());
    work_.pop_front();
    work();
    return true;
  }
  bool RunAll() {
    const bool any = RunOne();
    while (RunOne()) continue;
    return any;
  }
  void Drop() { work_.clear(); }
  size_t size() const { return work_.size(); }

 private:
  std::deque<std::function<void()>> work_;
};

}  // namespace flotilla::raft
