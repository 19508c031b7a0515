// The store as a simulated process sees it: the real one, but whoever simulates the process is asked before each write.
#pragma once

#include <utility>

#include "storage/memory/memory_store.h"
#include "tests/support/forwarding_store.h"

namespace flotilla::sim {

class SubmitHook {
 public:
  virtual ~SubmitHook() = default;
  // False: the process has just died, nothing reaches the disk any more.
  virtual bool BeforeSubmit(const storage::WriteTask& task) = 0;
  // The store has taken a task.
  virtual void Submitted() = 0;
};

class HookedStore final : public storage::ForwardingStore {
 public:
  // Both outlive it.
  HookedStore(storage::MemoryStore& store, SubmitHook& hook) : ForwardingStore(store), hook_(hook) {}

  Status Submit(storage::WriteTask task, storage::WriteSink& sink) override {
    if (!hook_.BeforeSubmit(task)) return {};
    Status submitted = ForwardingStore::Submit(std::move(task), sink);
    if (submitted.ok()) hook_.Submitted();
    return submitted;
  }

 private:
  SubmitHook& hook_;
};

}  // namespace flotilla::sim
