// The limits of calls to the nodes.
#pragma once

#include <cstddef>

namespace flotilla::gateway {

// The concurrent calls into which one step of a request is split. A request can name a hundred thousand topics.
inline constexpr size_t kConcurrentCallsMax = 32;
// The nodes' limit for partitions of a Fetch or ListOffsets call, batches of a ProduceRequest, topics of a GetMetadata call.
inline constexpr size_t kCallItemsMax = 1'000;
// The batches of one ProduceRequest. The request may have 8 MiB; the rest is for the topic's name and the fields around a batch.
inline constexpr size_t kProduceCallBytesMax = (size_t{8} << 20) - 512;
// The fields around each further batch.
inline constexpr size_t kProduceItemOverheadBytes = 80;
// Produce calls of up to this size that a connection queues in one turn of its loop are joined, up to this many.
inline constexpr size_t kJoinedCallBytesMax = size_t{32} << 10;
inline constexpr size_t kJoinedCallsMax = 16;
static_assert(kJoinedCallsMax * (kJoinedCallBytesMax + kProduceItemOverheadBytes) <= kProduceCallBytesMax);

}  // namespace flotilla::gateway
