// The node's object store, and the threads that wait for it.
#pragma once

#include <memory>

#include "raft/node/thread_pool.h"
#include "server/config/config.h"
#include "server/tier/options.h"

namespace flotilla {

// Null without tier.location. Sends no request, so a node starts while its store is down. INVALID_ARGUMENT.
Result<std::unique_ptr<objects::Store>> OpenTierStore(const config::TierConfig& config, const Clock& clock);
tier::Options TierOptionsOf(const config::TierConfig& config);

class NodeTier {
 public:
  explicit NodeTier(std::unique_ptr<objects::Store> store) : store_(std::move(store)) {}

  const tier::Surroundings& surroundings() const { return surroundings_; }
  // Interrupts the requests in flight, and waits for the threads.
  void Stop();

 private:
  const std::unique_ptr<objects::Store> store_;
  raft::ThreadPool writers_{"tier-writers", tier::kWriterThreads};
  raft::ThreadPool readers_{"tier-readers", tier::kReaderThreads};
  const tier::Surroundings surroundings_{.store = *store_, .writers = writers_, .readers = readers_};
};

}  // namespace flotilla
