#include "client/cpp/compression.h"

#include <lz4frame.h>
#include <zstd.h>

#include <memory>
#include <string>

#include "storage/base/crc32c.h"

namespace flotilla::client {
namespace {

// Per-thread scratch memory, reused between calls.
struct ZstdContexts {
  struct Free {
    void operator()(ZSTD_CCtx* context) const { ZSTD_freeCCtx(context); }
    void operator()(ZSTD_DCtx* context) const { ZSTD_freeDCtx(context); }
  };
  const std::unique_ptr<ZSTD_CCtx, Free> to_compress{ZSTD_createCCtx()};
  const std::unique_ptr<ZSTD_DCtx, Free> to_decompress{ZSTD_createDCtx()};
};
ZstdContexts& Zstd() {
  static thread_local ZstdContexts contexts;
  return contexts;
}

struct Memory {
  explicit Memory(size_t bytes) : data(new char[bytes]) {}  // not make_shared: that would clear what is about to be written
  const std::shared_ptr<char[]> data;
  Bytes First(size_t bytes) const { return Bytes(data, {data.get(), bytes}); }
};

Error Corrupt(const std::string& what) {
  return Error(ErrorCode::kDataLoss, reasons::kCorruptMessage, Retry::kIfIdempotent,
               "a compressed batch does not decompress: " + what + "; read it again from another node");
}

size_t CompressLz4(std::string_view records, char* out, size_t capacity) {
  LZ4F_preferences_t preferences = LZ4F_INIT_PREFERENCES;
  preferences.frameInfo.contentSize = records.size();
  preferences.frameInfo.blockSizeID = LZ4F_max256KB;
  const size_t size = LZ4F_compressFrame(out, capacity, records.data(), records.size(), &preferences);
  return LZ4F_isError(size) ? capacity : size;
}

size_t CompressZstd(std::string_view records, char* out, size_t capacity) {
  const size_t size = ZSTD_compressCCtx(Zstd().to_compress.get(), out, capacity, records.data(), records.size(), ZSTD_CLEVEL_DEFAULT);
  return ZSTD_isError(size) ? capacity : size;
}

Error DecompressLz4(std::string_view frame, char* out, size_t bytes) {
  LZ4F_dctx* made = nullptr;
  if (const size_t error = LZ4F_createDecompressionContext(&made, LZ4F_VERSION); LZ4F_isError(error)) {
    return Corrupt(LZ4F_getErrorName(error));
  }
  const std::unique_ptr<LZ4F_dctx, decltype(&LZ4F_freeDecompressionContext)> context(made, &LZ4F_freeDecompressionContext);
  size_t read = 0;
  size_t written = 0;
  while (true) {
    size_t in = frame.size() - read;
    size_t capacity = bytes - written;
    const size_t hint = LZ4F_decompress(context.get(), out + written, &capacity, frame.data() + read, &in, nullptr);
    if (LZ4F_isError(hint)) return Corrupt(LZ4F_getErrorName(hint));
    read += in;
    written += capacity;
    if (hint == 0) break;
    if (in == 0 && capacity == 0) return Corrupt("it ends too early, or exceeds its declared size");
  }
  if (read != frame.size() || written != bytes) return Corrupt("its size differs from the declared size");
  return {};
}

Error DecompressZstd(std::string_view frame, char* out, size_t bytes) {
  const size_t written = ZSTD_decompressDCtx(Zstd().to_decompress.get(), out, bytes, frame.data(), frame.size());
  if (ZSTD_isError(written)) return Corrupt(ZSTD_getErrorName(written));
  if (written != bytes) return Corrupt("its size differs from the declared size");
  return {};
}

}  // namespace

Bytes Compress(Codec codec, std::string_view records) {
  const size_t capacity = codec == Codec::kLz4 ? LZ4F_compressFrameBound(records.size(), nullptr) : ZSTD_compressBound(records.size());
  const Memory out(capacity);
  const size_t size =
      codec == Codec::kLz4 ? CompressLz4(records, out.data.get(), capacity) : CompressZstd(records, out.data.get(), capacity);
  if (size >= records.size()) return {};
  return Bytes::Copy(out.First(size).view());  // without the spare capacity: it is kept until acknowledged
}

Result<Bytes> Decompress(Codec codec, std::string_view frame, size_t bytes) {
  const Memory out(bytes + 1);  // lz4 wants somewhere to write even when nothing is left to write
  Error error = codec == Codec::kLz4    ? DecompressLz4(frame, out.data.get(), bytes)
                : codec == Codec::kZstd ? DecompressZstd(frame, out.data.get(), bytes)
                                        : Corrupt("codec " + std::to_string(static_cast<int>(codec)) + " is not known here");
  if (!error.ok()) return error;
  return out.First(bytes);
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
