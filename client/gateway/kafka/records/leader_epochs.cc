#include "client/gateway/kafka/records/leader_epochs.h"

#include <span>

#include "client/gateway/cluster/partition_reads.h"
#include "client/gateway/kafka/errors.h"

namespace flotilla::gateway::kafka {

// A binary search, since the term never falls from one batch to the next.
Task<void> FindEndOfEpoch(Context& context, int32_t epoch, OffsetLookup& end) {
  if (!WasRecoveredSince(epoch, end.term)) co_return;
  PartitionReader reader(context.loop(), context.cluster(), context.metadata(), context.caller(), {.read_committed = false});
  int64_t low = 0;
  while (low < end.offset) {
    PartitionRead read{.topic = end.topic, .partition = end.partition, .offset = low + (end.offset - low) / 2};
    const std::span<PartitionRead> reads(&read, 1);
    co_await reader.ReadAvailable(reads, 1);
    const client::FetchedMessage& result = read.result;
    const wire::ErrorCode code = ToKafkaError(result.error, ErrorScope::kFetch);
    const bool deleted = code == wire::ErrorCode::kOffsetOutOfRange;  // by retention
    if (!deleted && code != wire::ErrorCode::kNone) {
      end.error = code;
      co_return;
    }
    if (deleted || (!result.batches.empty() && result.batches.front().leader_epoch <= epoch)) low = read.offset + 1;
    else end.offset = read.offset;
  }
}

}  // namespace flotilla::gateway::kafka
