// The limits of the Kafka codec. The listener limits the size of a frame.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/kafka/limits.h"

namespace flotilla::gateway::wire {

// Kafka's limit, also in flexible versions.
inline constexpr size_t kStringBytesMax = INT16_MAX;
// Memory for the arrays and strings of one decoded message. One byte on the wire can become a struct of a hundred bytes.
inline constexpr size_t kDecodedBytesMax = size_t{16} << 20;
// Array elements and tagged fields in one message, at all levels together. Each element costs a handler work and a part of the response.
inline constexpr size_t kElementsMax = 200'000;
// An encoded frame references a bytes field of at least this size. Copying a smaller field is cheaper than writing one more buffer.
inline constexpr size_t kSharedBytesMin = 2048;

using kafka_batch::kBatchBytesMax;
using kafka_batch::kBatchRecordsMax;
using kafka_batch::kRecordHeadersMax;

// Decompressed bytes of all batches in one Produce request. A limit per batch alone would be multiplied by the number of partitions.
inline constexpr size_t kRequestDecompressedBytesMax = size_t{64} << 20;
static_assert(kRequestDecompressedBytesMax >= kBatchBytesMax);

// A fetched batch is closed at this size, because a consumer decompresses a batch as a whole.
inline constexpr size_t kFetchedBatchBytes = size_t{256} << 10;

}  // namespace flotilla::gateway::wire
