// The registry's topic, read and written as the gateway's own user. Event loop thread only.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/gateway/cluster/backend.h"
#include "client/gateway/net/workers.h"
#include "client/schemas/registry/registry.h"

namespace flotilla::gateway {

struct RegistrySnapshot {
  // Only the event loop thread copies or drops this pointer. Workers get a reference.
  std::shared_ptr<const schemas::Registry> registry;
  // Equal for equal states.
  uint64_t generation = 0;
  // Empty: the topic does not exist yet.
  TopicPointer topic;
  int64_t end_offset = 0;
};

class RegistryLog {
 public:
  // The references outlive the log.
  RegistryLog(EventLoop& loop, Backend& backend, Workers& workers, std::string topic)
      : loop_(loop), backend_(backend), workers_(workers), name_(std::move(topic)), reading_(loop) {}

  // The state with every change that was acknowledged before the call. Concurrent callers share a read.
  Task<client::Result<RegistrySnapshot>> Sync(std::stop_token stop, MonotonicTime deadline);
  // Appends all records or none, if the topic still ends where `basis` does. False: it does not, and nothing was appended.
  // The records name `author` in a header. The references outlive the task.
  Task<client::Result<bool>> Append(const RegistrySnapshot& basis, const std::vector<schemas::RegistryRecord>& records, std::string author,
                                    std::stop_token stop, MonotonicTime deadline);

  // Why the topic takes no changes.
  client::Error CheckSettings(const RegistrySnapshot& snapshot) const;

 private:
  Task<client::Error> ReadToEnd(Caller& caller, MonotonicTime deadline);
  Task<client::Error> ReadOnce(Caller& caller);
  Task<client::Error> Create(Caller& caller, MonotonicTime deadline);
  CallOptions OptionsUntil(MonotonicTime deadline) const;
  void Reset(TopicPointer topic);
  client::Error Explained(const client::Error& error) const;

  EventLoop& loop_;
  Backend& backend_;
  Workers& workers_;
  const std::string name_;

  Mutex reading_;  // guards all below
  std::shared_ptr<schemas::Registry> registry_ = std::make_shared<schemas::Registry>();
  uint64_t generation_ = 0;
  TopicPointer topic_;
  int64_t next_offset_ = 0;
  MonotonicTime synced_at_;  // when the last successful read began
};

}  // namespace flotilla::gateway
