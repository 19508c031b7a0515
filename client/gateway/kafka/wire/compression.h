// The compression codecs of Kafka's record batches, which unlike Flotilla's do not state their decompressed size. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "client/gateway/kafka/wire/limits.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway::wire {

// With the numbers of a batch's attributes.
enum class Compression : uint8_t { kNone = 0, kGzip = 1, kSnappy = 2, kLz4 = 3, kZstd = 4 };

// All batches of one request share one budget.
struct DecompressionBudget {
  size_t bytes_left = kRequestDecompressedBytesMax;
};

// Charges the output to the budget, also on failure. Snappy may be one raw block or have the framing of snappy-java. `compression` is not
// kNone. CORRUPT_MESSAGE: malformed. LIMIT_EXCEEDED: the output exceeds the budget or kBatchBytesMax.
Result<Bytes> Decompress(Compression compression, std::string_view input, DecompressionBudget& budget);

// One LZ4 frame of independent 64 KiB blocks: the Java client rejects linked blocks. Empty if the frame would not be smaller than the
// input.
Bytes CompressLz4(std::string_view input);

}  // namespace flotilla::gateway::wire
