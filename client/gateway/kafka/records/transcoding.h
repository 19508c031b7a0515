// Where records are transcoded. Event loop thread only.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

#include "client/gateway/kafka/limits.h"
#include "client/gateway/net/workers.h"

namespace flotilla::gateway::kafka {

// Runs `job` on a worker if its records have so many `bytes` that it would hold up the other connections, and else at once.
inline Task<void> RunTranscoding(Workers& workers, size_t bytes, std::function<void()> job) {
  if (bytes < kWorkerBytesMin) co_return job();
  const Task<void> run = workers.Run(std::move(job));
  co_await run;
}

}  // namespace flotilla::gateway::kafka
