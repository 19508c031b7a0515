#include "client/cpp/compression.h"

#include <memory>
#include <string>

#include "storage/base/compression.h"
#include "storage/base/crc32c.h"

namespace flotilla::client {
namespace {

constexpr int kZstdDefaultLevel = 3;

Error Corrupt(const std::string& what) {
  return Error(ErrorCode::kDataLoss, reasons::kCorruptMessage, Retry::kIfIdempotent,
               "a compressed batch does not decompress: " + what + "; read it again from another node");
}

}  // namespace

Bytes Compress(Codec codec, std::string_view records) {
  std::string frame = codec == Codec::kLz4 ? compression::CompressLz4(records, compression::Lz4Layout::kLargeBlocks)
                                           : compression::CompressZstd(records, kZstdDefaultLevel);
  return frame.size() < records.size() ? Bytes(std::move(frame)) : Bytes();
}

Result<Bytes> Decompress(Codec codec, std::string_view frame, size_t bytes) {
  if (codec != Codec::kLz4 && codec != Codec::kZstd)
    return Corrupt("codec " + std::to_string(static_cast<int>(codec)) + " is not known here");
  const std::shared_ptr<char[]> out(new char[bytes]);  // not make_shared: that would clear what is about to be written
  const Status status = (codec == Codec::kLz4 ? compression::DecompressLz4 : compression::DecompressZstd)(frame, out.get(), bytes);
  if (status.ok()) return Bytes(out, {out.get(), bytes});
  return Corrupt(status.reason() == Reason::kLimitExceeded ? "its size differs from the declared size" : std::string(status.message()));
}

void PackedRecords::Pack() {
  std::call_once(packed_, [this] {
    if (wanted_ != Codec::kNone) {
      if (Bytes frame = Compress(wanted_, content_.view()); !frame.empty()) {
        content_ = std::move(frame);
        codec_ = wanted_;
      }
    }
    if (checksum_) crc32c_ = crc32c::Value(content_.view());
  });
}

}  // namespace flotilla::client
