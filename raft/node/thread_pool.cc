#include "raft/node/thread_pool.h"

#include <pthread.h>

#include <utility>

namespace flotilla::raft {

ThreadPool::ThreadPool(const std::string& name, size_t threads) {
  for (size_t i = 0; i < threads; ++i) {
    threads_.emplace_back([this] {
      while (const std::function<void()> work = Take()) work();
    });
    pthread_setname_np(threads_.back().native_handle(), name.substr(0, 15).c_str());
  }
}

void ThreadPool::Stop() {
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
  }
  posted_.NotifyAll();
  for (std::thread& thread : std::exchange(threads_, {})) thread.join();
}

void ThreadPool::Post(std::function<void()> work) {
  {
    const MutexLock lock(mutex_);
    if (stopping_) return;
    queue_.push_back(std::move(work));
  }
  posted_.NotifyOne();
}

std::function<void()> ThreadPool::Take() {
  const MutexLock lock(mutex_);
  while (queue_.empty() && !stopping_) posted_.Wait(mutex_);
  if (stopping_) return {};
  std::function<void()> work = std::move(queue_.front());
  queue_.pop_front();
  return work;
}

}  // namespace flotilla::raft
