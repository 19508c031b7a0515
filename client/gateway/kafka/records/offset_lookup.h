// Looks up offsets in any number of partitions, with the client's grants. Event loop thread only.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/wire/error_code.h"

namespace flotilla::gateway::kafka {

// The timestamps with which ListOffsets asks for the end offset and the log start offset.
inline constexpr int64_t kLatestTimestamp = -1;
inline constexpr int64_t kEarliestTimestamp = -2;

struct OffsetLookup {
  std::string_view topic;
  int32_t partition = 0;
  int64_t timestamp = kLatestTimestamp;  // or kEarliestTimestamp, or a time

  // The result. The numbers are -1 after an error, and if all records are older than `timestamp`.
  wire::ErrorCode error = wire::ErrorCode::kNone;
  int64_t offset = -1;
  int64_t record_timestamp = -1;
  int64_t term = -1;  // of the leader that responded
};

// Sets the results. With `read_committed` a partition ends at its last stable offset, and otherwise at its high watermark. `context` and
// `lookups` outlive the task.
Task<void> LookUpOffsets(Context& context, std::span<OffsetLookup> lookups, bool read_committed = false);

// The same for the first record with the largest timestamp. The lookups' `timestamp` is ignored.
Task<void> LookUpMaxTimestamps(Context& context, std::span<OffsetLookup> lookups, bool read_committed);

}  // namespace flotilla::gateway::kafka
