#include "raft/node/thread_pool.h"

#include <pthread.h>

#include <utility>

namespace flotilla::raft {

ThreadPool::ThreadPool(const std::string& name, size_t threads, size_t threads_max) : name_(name.substr(0, 15)), threads_max_(threads_max) {
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < threads; ++i) StartThread();
}

void ThreadPool::StartThread() {
  threads_.emplace_back([this] {
    while (const std::function<void()> work = Take()) work();
  });
  pthread_setname_np(threads_.back().native_handle(), name_.c_str());
}

void ThreadPool::Stop() {
  std::vector<std::thread> threads;
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
  }
  posted_.NotifyAll();
  for (std::thread& thread : threads) thread.join();
}

void ThreadPool::Post(std::function<void()> work) {
  {
    const MutexLock lock(mutex_);
    if (stopping_) return;
    queue_.push_back(std::move(work));
    if (queue_.size() > idle_ && threads_.size() < threads_max_) StartThread();
  }
  posted_.NotifyOne();
}

std::function<void()> ThreadPool::Take() {
  const MutexLock lock(mutex_);
  ++idle_;
  while (queue_.empty() && !stopping_) posted_.Wait(mutex_);
  --idle_;
  if (stopping_) return {};
  std::function<void()> work = std::move(queue_.front());
  queue_.pop_front();
  return work;
}

}  // namespace flotilla::raft
