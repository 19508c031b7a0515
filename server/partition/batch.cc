#include "server/partition/batch.h"

#include <cstring>
#include <string>
#include <utility>

#include "server/errors/refusal.h"
#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

Status CrcMismatch(uint32_t sent, uint32_t found) {
  return Refuse(Refusal::kCrcMismatch, "the records' CRC-32C is " + std::to_string(found) + " and the batch says " + std::to_string(sent) +
                                           "; they were corrupted in transit, send them again")
      .With("expected", sent)
      .With("actual", found);
}

Status WrongCount(uint32_t claimed, uint32_t found) {
  return Refuse(Refusal::kCorruptRecords, "the batch says " + std::to_string(claimed) + " records and holds " + std::to_string(found) +
                                              "; send the right record_count, or none");
}

Status AboveLimit(const std::string& what, size_t value, size_t limit) {
  return Status(Reason::kLimitExceeded, what + " of " + std::to_string(value) + " bytes; the limit is " + std::to_string(limit))
      .With("value", value)
      .With("limit", limit);
}

Status CheckClaims(size_t bytes, const BatchClaims& claims) {
  if (bytes > kBatchRecordsBytesMax) return AboveLimit("a batch", bytes, kBatchRecordsBytesMax);
  if (claims.codec == Codec::kNone) {
    if (claims.uncompressed_bytes == 0) return {};
    return Refuse(Refusal::kCorruptRecords,
                  "uncompressed_bytes is " + std::to_string(claims.uncompressed_bytes) + " in a batch without codec; leave it 0");
  }
  if (claims.record_count == 0) return Refuse(Refusal::kCorruptRecords, "a compressed batch without record_count; set it");
  if (claims.uncompressed_bytes == 0) {
    return Refuse(Refusal::kCorruptRecords, "a compressed batch without uncompressed_bytes; set it");
  }
  if (claims.uncompressed_bytes > limits::kUncompressedBytesMax) {
    return AboveLimit("a compressed batch that would grow to records", claims.uncompressed_bytes, limits::kUncompressedBytesMax);
  }
  return {};
}

}  // namespace

RecordBuffer::RecordBuffer(size_t records_bytes)
    : memory_(std::make_shared_for_overwrite<char[]>(kHeadroomBytes + records_bytes)), size_(records_bytes) {}

RecordBuffer RecordBuffer::CopyOf(std::string_view records) {
  RecordBuffer buffer(records.size());
  if (!records.empty()) std::memcpy(buffer.data(), records.data(), records.size());
  return buffer;
}

Bytes RecordBuffer::Seal(const BatchHeader& header) && {
  const size_t header_bytes = EncodedBytes(header);
  char* start = data() - header_bytes;
  EncodeBatchHeader(header, start);
  const std::string_view payload(start, header_bytes + size_);
  size_ = 0;
  return Bytes(std::move(memory_), payload);
}

Result<PreparedBatch> PrepareBatch(RecordBuffer records, const BatchClaims& claims) {
  const std::string_view bytes = records.view();
  FLOTILLA_RETURN_IF_ERROR(CheckClaims(bytes.size(), claims));
  const uint32_t crc = crc32c::Value(bytes);
  if (claims.crc32c && *claims.crc32c != crc) return CrcMismatch(*claims.crc32c, crc);
  std::string_view plain = bytes;
  std::unique_ptr<char[]> unpacked;
  if (claims.codec != Codec::kNone) {
    unpacked = std::make_unique_for_overwrite<char[]>(claims.uncompressed_bytes);
    FLOTILLA_RETURN_IF_ERROR(DecompressFrame(claims.codec, bytes, unpacked.get(), claims.uncompressed_bytes));
    plain = {unpacked.get(), claims.uncompressed_bytes};
  }
  Result<RecordSetSummary> summary = WalkRecordSet(plain, {});
  if (!summary.ok()) return summary.status();
  if (claims.record_count != 0 && claims.record_count != summary->records) {
    return WrongCount(claims.record_count, summary->records);
  }
  return PreparedBatch{.records = std::move(records),
                       .codec = claims.codec,
                       .crc32c = crc,
                       .uncompressed_bytes = claims.uncompressed_bytes,
                       .summary = *summary,
                       .plain_crc32c = claims.codec == Codec::kNone ? crc : crc32c::Value(plain)};
}

PreparedBatch CompressBatch(PreparedBatch batch, Codec codec) {
  if (codec == Codec::kNone || batch.codec != Codec::kNone) return batch;
  const std::string frame = CompressFrame(codec, batch.records.view());
  if (frame.size() >= batch.records.size()) return batch;
  batch.codec = codec;
  batch.crc32c = crc32c::Value(frame);
  batch.uncompressed_bytes = static_cast<uint32_t>(batch.records.size());
  batch.records = RecordBuffer::CopyOf(frame);
  return batch;
}

}  // namespace flotilla::partition
