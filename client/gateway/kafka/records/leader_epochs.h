// Leader epochs, by which consumers detect that an unsafe recovery has truncated a log (KIP-320). Event loop thread only.
//
// A fetched batch has the Raft term in which it was appended. Metadata has the partition's term plus LiveGateways::epoch(), because some
// clients follow a new leader only if its epoch is larger. Both grow in small steps, except at an unsafe recovery.
#pragma once

#include <cstdint>

#include "client/gateway/kafka/records/offset_lookup.h"

namespace flotilla::gateway::kafka {

// Half of what a recovery adds to the term (flotilla.v1.RecordBatch.leader_epoch). The survivor may have missed some elections.
inline constexpr int64_t kRecoveryEpochGapMin = int64_t{1} << 19;

// Whether the partition was recovered after a client got `epoch`. -1 is no epoch.
inline bool WasRecoveredSince(int32_t epoch, int64_t term) { return epoch >= 0 && term - epoch >= kRecoveryEpochGapMin; }

// `end` is a successful lookup of the high watermark. Moves its offset back to the first record of a later epoch, or sets its error.
// Elections never truncate what a consumer has read, so without a recovery the high watermark stays. The arguments outlive the task.
Task<void> FindEndOfEpoch(Context& context, int32_t epoch, OffsetLookup& end);

}  // namespace flotilla::gateway::kafka
