#include "storage/base/compression.h"

#include <glog/logging.h>
#include <lz4frame.h>
#include <zstd.h>
#include <zstd_errors.h>

#include <memory>
#include <utility>

namespace flotilla::compression {
namespace {

struct FreeContext {
  void operator()(LZ4F_dctx* context) const { LZ4F_freeDecompressionContext(context); }
  void operator()(ZSTD_CCtx* context) const { ZSTD_freeCCtx(context); }
  void operator()(ZSTD_DCtx* context) const { ZSTD_freeDCtx(context); }
};
template <typename Context>
using OwnedContext = std::unique_ptr<Context, FreeContext>;

LZ4F_dctx* NewLz4Context() {
  LZ4F_dctx* context = nullptr;
  CHECK(!LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)));
  return context;
}

Status MalformedFrame(std::string what) { return Status(Reason::kCorruptMessage, std::move(what)); }
Status BytesAfterFrame(size_t count) { return MalformedFrame(std::to_string(count) + " bytes follow the frame"); }
Status OtherContentSize(uint64_t bytes) { return Status(Reason::kLimitExceeded, std::to_string(bytes)); }
Status LargerContent(size_t bytes) { return Status(Reason::kLimitExceeded, "more than " + std::to_string(bytes)); }

}  // namespace

// A frame is copied out of its scratch buffer, because a batch in flight would keep the spare capacity.

std::string CompressLz4(std::string_view input, Lz4Layout layout) {
  LZ4F_preferences_t preferences = LZ4F_INIT_PREFERENCES;
  preferences.frameInfo.blockSizeID = layout == Lz4Layout::kLargeBlocks ? LZ4F_max256KB : LZ4F_max64KB;
  if (layout == Lz4Layout::kKafka) preferences.frameInfo.blockMode = LZ4F_blockIndependent;
  else preferences.frameInfo.contentSize = input.size();
  const size_t capacity = LZ4F_compressFrameBound(input.size(), &preferences);
  const auto scratch = std::make_unique_for_overwrite<char[]>(capacity);
  const size_t size = LZ4F_compressFrame(scratch.get(), capacity, input.data(), input.size(), &preferences);
  CHECK(!LZ4F_isError(size)) << LZ4F_getErrorName(size);
  return {scratch.get(), size};
}

std::string CompressZstd(std::string_view input, int level) {
  static thread_local const OwnedContext<ZSTD_CCtx> context(ZSTD_createCCtx());
  CHECK(context != nullptr);
  const size_t capacity = ZSTD_compressBound(input.size());
  const auto scratch = std::make_unique_for_overwrite<char[]>(capacity);
  const size_t size = ZSTD_compressCCtx(context.get(), scratch.get(), capacity, input.data(), input.size(), level);
  CHECK(!ZSTD_isError(size)) << ZSTD_getErrorName(size);
  return {scratch.get(), size};
}

std::optional<std::string> CompressZstdInWindow(std::string_view input, int level, int window_log, bool long_distance_matching) {
  const OwnedContext<ZSTD_CCtx> context(ZSTD_createCCtx());
  if (context == nullptr) return std::nullopt;
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, level);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_windowLog, window_log);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_enableLongDistanceMatching, long_distance_matching ? 1 : 0);
  std::string frame(ZSTD_compressBound(input.size()), '\0');
  const size_t size = ZSTD_compress2(context.get(), frame.data(), frame.size(), input.data(), input.size());
  if (ZSTD_isError(size) != 0) return std::nullopt;
  frame.resize(size);
  return frame;
}

Status DecompressLz4(std::string_view frame, char* out, size_t bytes) {
  static thread_local const OwnedContext<LZ4F_dctx> context(NewLz4Context());
  LZ4F_resetDecompressionContext(context.get());
  char nowhere = 0;  // the library needs a buffer even when there is nothing left to write
  size_t written = 0;
  for (size_t expected = 1; expected != 0;) {
    size_t consumed = frame.size();
    size_t produced = bytes - written;
    expected = LZ4F_decompress(context.get(), produced == 0 ? &nowhere : out + written, &produced, frame.data(), &consumed, nullptr);
    if (LZ4F_isError(expected) != 0) return MalformedFrame(LZ4F_getErrorName(expected));
    frame.remove_prefix(consumed);
    written += produced;
    const bool stuck = expected != 0 && consumed == 0 && produced == 0;
    if (stuck) return written == bytes && !frame.empty() ? LargerContent(bytes) : MalformedFrame("the frame ends too early");
  }
  if (!frame.empty()) return BytesAfterFrame(frame.size());
  return written == bytes ? Status() : OtherContentSize(written);
}

Status DecompressZstd(std::string_view frame, char* out, size_t bytes) {
  static thread_local const OwnedContext<ZSTD_DCtx> context(ZSTD_createDCtx());
  CHECK(context != nullptr);
  const uint64_t declared = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (declared == ZSTD_CONTENTSIZE_ERROR) return MalformedFrame("they do not begin with a frame");
  if (declared != ZSTD_CONTENTSIZE_UNKNOWN && declared != bytes) return OtherContentSize(declared);
  const size_t frame_bytes = ZSTD_findFrameCompressedSize(frame.data(), frame.size());
  if (ZSTD_isError(frame_bytes) != 0) return MalformedFrame(ZSTD_getErrorName(frame_bytes));
  if (frame_bytes != frame.size()) return BytesAfterFrame(frame.size() - frame_bytes);
  // Straight into `out`: no window is allocated, whatever size the frame claims for it.
  const size_t written = ZSTD_decompressDCtx(context.get(), out, bytes, frame.data(), frame.size());
  if (ZSTD_getErrorCode(written) == ZSTD_error_dstSize_tooSmall) return LargerContent(bytes);
  if (ZSTD_isError(written) != 0) return MalformedFrame(ZSTD_getErrorName(written));
  return written == bytes ? Status() : OtherContentSize(written);
}

std::optional<uint64_t> ZstdContentSize(std::string_view frame) {
  const uint64_t declared = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (declared == ZSTD_CONTENTSIZE_ERROR || declared == ZSTD_CONTENTSIZE_UNKNOWN) return std::nullopt;
  return declared;
}

}  // namespace flotilla::compression
