// How much a Fetch request reads, and whether it starts with a long poll. Pure.
#pragma once

#include <cstddef>
#include <optional>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/wire/record_messages.h"

namespace flotilla::gateway::kafka {

struct FetchConditions {
  size_t partitions = 0;
  // ConnectionState::lagging_partitions.
  std::optional<size_t> lagging_partitions;
  size_t free_memory_bytes = 0;
};

struct FetchPlan {
  // False: the consumer had caught up, so a read without waiting would probably find nothing.
  bool reads_first = true;
  // The records of the response.
  size_t bytes_max = 0;
  // Lowers the request's limits for single partitions. A node reads each partition up to its limit, and discards what exceeds `bytes_max`.
  size_t partition_bytes_max = 0;
  // No long poll if `wait` is zero.
  LongPoll poll;
};

FetchPlan PlanFetch(const wire::FetchRequest& request, const FetchConditions& conditions);

}  // namespace flotilla::gateway::kafka
