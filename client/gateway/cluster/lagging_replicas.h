// The partitions with a replica that lags. Only a partition's leader knows that, so the cluster is scanned, and only while clients ask.
// Event loop thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

#include "client/gateway/cluster/cluster.h"
#include "client/gateway/net/wait.h"

namespace flotilla::gateway {

class LaggingReplicas {
 public:
  // `loop` and `cluster` outlive this.
  LaggingReplicas(EventLoop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster), changed_(loop) {}

  // Runs the scans until `stop`.
  Task<void> Maintain(std::stop_token stop);
  // Starts a scan unless the last one is recent, and waits for it until it has run for a second.
  Task<void> Refresh(std::stop_token stop);
  // Nothing: the last scan found no replica that lags.
  std::optional<int32_t> InSyncCount(const std::string& topic_id, int32_t partition) const;

 private:
  Task<void> Scan(std::stop_token stop);

  EventLoop& loop_;
  Cluster& cluster_;
  Condition changed_;
  std::optional<MonotonicTime> scanning_since_;
  MonotonicTime fresh_until_;
  std::map<std::pair<std::string, int32_t>, int32_t> in_sync_counts_;
};

}  // namespace flotilla::gateway
