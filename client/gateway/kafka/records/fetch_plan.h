// How much a Fetch request reads, whether it starts with a long poll, and whether it is followed by a read-ahead. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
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
  // The limit for a partition whose request has this `partition_max_bytes`.
  size_t PartitionBytesMax(int32_t requested) const;

  // False: the consumer had caught up, so a read without waiting would probably find nothing.
  bool reads_first = true;
  // The node may return a compressed Kafka batch whole, even beyond the limits. False: memory is short, so the node splits it.
  bool whole_batches = false;
  // The records of the response.
  size_t bytes_max = 0;
  // Lowers the request's limits for single partitions. A node reads each partition up to its limit, and discards what exceeds `bytes_max`.
  size_t partition_bytes_max = 0;
  // No long poll if `wait` is zero.
  LongPoll poll;
};

FetchPlan PlanFetch(const wire::FetchRequest& request, const FetchConditions& conditions);

struct ReadAheadConditions {
  // The request continued where the previous response ended, within kReadAheadTimeout.
  bool sequential = false;
  // The partitions of the response that have more records to read.
  size_t lagging_partitions = 0;
  size_t response_bytes = 0;
  // Of limits.response_memory. The response is counted as used.
  size_t free_memory_bytes = 0;
  size_t used_memory_bytes = 0;
};

// A read-ahead is speculative, so it starts only while half of the response memory is free.
bool ShouldReadAhead(const ReadAheadConditions& conditions);

}  // namespace flotilla::gateway::kafka
