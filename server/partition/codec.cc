#include "server/partition/codec.h"

#include <string>

#include "server/errors/refusal.h"
#include "storage/base/compression.h"
#include "storage/kafka/records.h"

namespace flotilla::partition {

Codec CodecNamed(std::string_view name) {
  if (name == "lz4") return Codec::kLz4;
  return name == "zstd" ? Codec::kZstd : Codec::kNone;
}

const char* CodecName(Codec codec) {
  switch (codec) {
    case Codec::kNone: return "none";
    case Codec::kLz4: return "lz4";
    case Codec::kZstd: return "zstd";
    case Codec::kKafka: return "kafka";
  }
  return "unknown";
}

Result<Codec> CodecOf(uint32_t number) {
  if (IsCodec(number)) return static_cast<Codec>(number);
  return Refuse(Refusal::kUnknownCodec, "codec " + std::to_string(number) + " is not known here; use none (1), lz4 (2) or zstd (3)")
      .With("codec", number);
}

Status DecompressFrame(Codec codec, std::string_view frame, char* out, size_t bytes) {
  CHECK(codec != Codec::kNone);
  Status status = codec == Codec::kLz4    ? compression::DecompressLz4(frame, out, bytes)
                  : codec == Codec::kZstd ? compression::DecompressZstd(frame, out, bytes)
                                          : kafka_batch::ToRecordSet(frame, out, bytes);
  if (status.ok()) return status;
  const std::string name = CodecName(codec);
  const std::string problem(status.message());
  if (status.reason() == Reason::kLimitExceeded) {
    return Refuse(Refusal::kCorruptRecords, "compressed records: the " + name + " frame holds " + problem +
                                                " bytes, and uncompressed_bytes says " + std::to_string(bytes))
        .With("limit", bytes);
  }
  return Refuse(Refusal::kCorruptRecords,
                "compressed records: " + problem + "; send one whole " + name + " frame and the size of what is in it");
}

std::string CompressFrame(Codec codec, std::string_view input) {
  CHECK(codec == Codec::kLz4 || codec == Codec::kZstd);
  constexpr int kFastestLevel = 1;  // a producer waits meanwhile
  if (codec == Codec::kZstd) return compression::CompressZstd(input, kFastestLevel);
  return compression::CompressLz4(input, compression::Lz4Layout::kSmallBlocks);
}

}  // namespace flotilla::partition
