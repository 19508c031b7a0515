// LZ4 and Zstandard frames, for nodes and clients. Any thread: each keeps its own working memory between calls, some 200 KiB.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/base/status.h"

namespace flotilla::compression {

// Nodes compare a retried batch by its checksum, so a writer must keep its layout from version to version.
enum class Lz4Layout : uint8_t {
  kSmallBlocks,  // linked blocks of 64 KiB, and the content's size
  kLargeBlocks,  // the same with 256 KiB
  kKafka,        // independent blocks of 64 KiB: Kafka's Java client rejects linked ones
};

std::string CompressLz4(std::string_view input, Lz4Layout layout);
std::string CompressZstd(std::string_view input, int level);
// With a window of 2^`window_log` bytes, whose memory is released afterwards. Nothing: there is not enough memory.
std::optional<std::string> CompressZstdInWindow(std::string_view input, int level, int window_log, bool long_distance_matching);

// These fill [out, out + bytes) from one frame, so a compression bomb ends at the first byte that does not fit.
// LIMIT_EXCEEDED: the content has another size, which is the message: "3", or "more than 100".
// CORRUPT_MESSAGE: it is no frame, it is damaged, it needs a dictionary, or something follows it.
Status DecompressLz4(std::string_view frame, char* out, size_t bytes);
Status DecompressZstd(std::string_view frame, char* out, size_t bytes);

// Nothing: it is no frame, or does not declare its size.
std::optional<uint64_t> ZstdContentSize(std::string_view frame);

}  // namespace flotilla::compression
