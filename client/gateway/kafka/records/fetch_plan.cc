#include "client/gateway/kafka/records/fetch_plan.h"

#include <algorithm>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {

size_t FetchPlan::PartitionBytesMax(int32_t requested) const {
  return std::min(static_cast<size_t>(std::max(requested, 1)), partition_bytes_max);
}

FetchPlan PlanFetch(const wire::FetchRequest& request, const FetchConditions& conditions) {
  FetchPlan plan;
  const size_t affordable = std::clamp(conditions.free_memory_bytes / kFetchShareOfFreeMemory, kUnbudgetedFetchBytes, kFetchBytesMax);
  plan.whole_batches = affordable >= kWholeBatchBytes;
  plan.bytes_max = std::min(static_cast<size_t>(std::max(request.max_bytes, 1)), affordable);
  const size_t lagging = std::min(conditions.lagging_partitions.value_or(conditions.partitions), conditions.partitions);
  plan.partition_bytes_max = std::max(plan.bytes_max / std::max<size_t>(lagging, 1), kUnbudgetedFetchBytes);
  if (request.min_bytes <= 0 || request.max_wait_ms <= 0) return plan;

  plan.reads_first = lagging > 0;
  plan.poll.wait = std::min<Duration>(std::chrono::milliseconds(request.max_wait_ms), kFetchWaitMax);
  plan.poll.bytes_min = std::min({static_cast<size_t>(request.min_bytes), kFetchMinBytesMax, plan.bytes_max});
  plan.poll.bytes_max = std::min(std::max(plan.poll.bytes_min, kUnbudgetedFetchBytes), plan.bytes_max);
  return plan;
}

bool ShouldReadAhead(const ReadAheadConditions& conditions) {
  return conditions.sequential && conditions.lagging_partitions > 0 && conditions.response_bytes >= kReadAheadResponseBytesMin &&
         conditions.free_memory_bytes >= conditions.used_memory_bytes;
}

}  // namespace flotilla::gateway::kafka
