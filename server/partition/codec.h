// Compression of a batch's records. The broker decompresses to check what a producer sent, and for readers that accept no codec. It
// compresses for topics that ask for it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "storage/base/status.h"
#include "storage/log/batch_header.h"

namespace flotilla::partition {

using storage::Codec;
using storage::IsCodec;

const char* CodecName(Codec codec);
// kNone for a name that is not known.
Codec CodecNamed(std::string_view name);
// UNKNOWN_CODEC (codec) for a number that is none.
Result<Codec> CodecOf(uint32_t number);

// A set of codecs, such as those that a reader accepts. kNone is in every one.
class CodecSet {
 public:
  CodecSet() = default;
  CodecSet& Add(Codec codec) {
    bits_ |= Bit(codec);
    return *this;
  }
  static CodecSet All() { return CodecSet().Add(Codec::kLz4).Add(Codec::kZstd).Add(Codec::kKafka); }
  bool Has(Codec codec) const { return codec == Codec::kNone || (bits_ & Bit(codec)) != 0; }

 private:
  static uint32_t Bit(Codec codec) { return uint32_t{1} << static_cast<uint32_t>(codec); }
  uint32_t bits_ = 0;
};

// Fills [out, out + bytes) with the content of one frame. CORRUPT_RECORDS: it is no frame, it is damaged, it needs a dictionary,
// something follows it, or its content is not of `bytes` bytes. `codec` is not kNone.
Status DecompressFrame(Codec codec, std::string_view frame, char* out, size_t bytes);
// `codec` is kLz4 or kZstd.
std::string CompressFrame(Codec codec, std::string_view input);

}  // namespace flotilla::partition
