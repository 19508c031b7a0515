// Turns a query's start position into offsets. Event loop thread only.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/gateway/http/context.h"
#include "client/gateway/http/records/read_query.h"

namespace flotilla::gateway::web {

// The offsets [begin, end) that a query covers in one partition. Oldest first, a read starts at `begin`; newest first, at `end`.
struct ReadRange {
  int32_t partition = 0;
  int64_t begin = 0;
  int64_t end = 0;
};

struct ReadRanges {
  std::string topic_id;
  // Ascending by partition; at least one.
  std::vector<ReadRange> ranges;
};

// The number of calls does not depend on the number of partitions. The references outlive the task.
Task<client::Result<ReadRanges>> ResolveReadRanges(const Services& services, Caller& caller, const ReadQuery& query);

// INVALID_ARGUMENT if one request cannot read so many partitions.
client::Error CheckReadPartitionCount(size_t partitions);

// Decompresses the batches of a result, up to about `bytes_max`, and drops the others. TOPIC_NOT_FOUND: the topic was recreated.
client::Error UnpackRead(PartitionRead& read, const std::string& topic_id, size_t bytes_max);

}  // namespace flotilla::gateway::web
