// Compression of a batch's records: one frame per batch, which brokers store unchanged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string_view>

#include "client/cpp/error.h"
#include "storage/base/bytes.h"

namespace flotilla::client {

// With the numbers of flotilla.v1.Codec.
enum class Codec {
  kNone = 1,
  kLz4 = 2,    // costs little time
  kZstd = 3,   // makes the smaller batches
  kKafka = 4,  // only for the gateway: this library neither writes it nor asks for it
};

// Empty: a frame would not be smaller than the records. `codec` is not kNone.
Bytes Compress(Codec codec, std::string_view records);

// The frame's content, which must be exactly `bytes` bytes. CORRUPT_MESSAGE.
Result<Bytes> Decompress(Codec codec, std::string_view frame, size_t bytes);

// The records of a batch in wire form. The first thread that needs them compresses them, once: a retry must send the same bytes, and
// compression must not run under the producer's lock. Any thread.
class PackedRecords {
 public:
  PackedRecords(Codec wanted, bool checksum, Bytes records) : wanted_(wanted), checksum_(checksum), content_(std::move(records)) {}

  void Pack();

  // --- After Pack
  // kNone when compression does not help.
  Codec codec() const { return codec_; }
  const Bytes& content() const { return content_; }
  std::optional<uint32_t> crc32c() const { return crc32c_; }

 private:
  const Codec wanted_;
  const bool checksum_;
  std::once_flag packed_;
  Codec codec_ = Codec::kNone;
  Bytes content_;
  std::optional<uint32_t> crc32c_;
};

}  // namespace flotilla::client
