#include "client/cpp/record_size.h"

#include <string>

#include "client/cpp/record_set_writer.h"

namespace flotilla::client {

Error CheckLargeRecord(const RecordView& record, Codec codec) {
  const size_t size = EncodedSize(record);
  const auto refuse = [size](const std::string& why) {
    return Error(ErrorCode::kInvalidArgument, reasons::kLimitExceeded, Retry::kNever,
                 "a record of " + std::to_string(size) + " bytes; " + why + " store it elsewhere and send a reference");
  };
  if (size > kUncompressedRecordBytesMax) {
    return refuse("the limit is " + std::to_string(kUncompressedRecordBytesMax) + " even with compression, so");
  }
  const std::string request_limit = "a request carries at most " + std::to_string(kSentRecordBytesMax);
  if (codec == Codec::kNone) return refuse(request_limit + ". Use compression, or");
  ChunkPool pool(0, 0);
  RecordSetWriter set(pool, size, size);
  set.Append(record, size);
  const Bytes frame = Compress(codec, set.Finish().view());
  if (!frame.empty() && frame.size() <= kSentRecordBytesMax) return {};
  return refuse(request_limit + ", and the record does not compress to that, so");
}

}  // namespace flotilla::client
