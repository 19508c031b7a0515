#include "client/gateway/kafka/wire/produce_records.h"

#include <algorithm>
#include <utility>

#include "client/gateway/kafka/wire/limits.h"
#include "client/gateway/kafka/wire/record_formats.h"
#include "storage/base/crc32c.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::wire {
namespace {

constexpr int16_t kFirstZstdProduceVersion = 7;

// Producers retry CORRUPT_MESSAGE until their delivery timeout. So only a CRC mismatch gets it, and malformed data gets INVALID_RECORD.
BatchError InvalidRecord(std::string message) { return {.code = ErrorCode::kInvalidRecord, .message = std::move(message)}; }

BatchError BatchTooLarge(size_t limit, const std::string& unit) {
  return {.code = ErrorCode::kMessageTooLarge,
          .message = "the batch has more than " + std::to_string(limit) + " " + unit + "; send smaller batches"};
}

std::optional<BatchError> CheckFraming(std::string_view batch, const BatchHeader& header) {
  if (batch.size() > BatchHeader::kMagicPosition && batch[BatchHeader::kMagicPosition] != BatchHeader::kMagic) {
    return InvalidRecord("the batch has magic " + std::to_string(batch[BatchHeader::kMagicPosition]) + "; use message format v2");
  }
  if (batch.size() < BatchHeader::kBytes) return InvalidRecord("the batch is missing or its header is truncated");
  if (std::cmp_not_equal(header.batch_length, batch.size() - BatchHeader::kLengthEnd)) {
    return InvalidRecord("the batch length " + std::to_string(header.batch_length) +
                         " does not match the records field; send exactly one batch per partition");
  }
  if (header.crc != crc32c::Value(batch.substr(BatchHeader::kCrcEnd))) {
    return BatchError{.code = ErrorCode::kCorruptMessage, .message = "the batch does not match its CRC " + std::to_string(header.crc)};
  }
  return std::nullopt;
}

std::optional<BatchError> CheckBatchHeader(const BatchHeader& header, bool transactional) {
  if ((header.attributes & BatchHeader::kControl) != 0) return InvalidRecord("clients may not write control batches");
  if (((header.attributes & BatchHeader::kTransactional) != 0) != transactional) {
    return InvalidRecord("a batch must be transactional if and only if its request has a transactional id");
  }
  if ((header.attributes & BatchHeader::kLogAppendTime) != 0) {
    return BatchError{.code = ErrorCode::kInvalidTimestamp, .message = "producers may not set the timestamp type LogAppendTime"};
  }
  if (header.records_count <= 0 || header.last_offset_delta != header.records_count - 1) {
    return InvalidRecord("the record count " + std::to_string(header.records_count) + " must be positive and match the last offset delta " +
                         std::to_string(header.last_offset_delta));
  }
  if (header.records_count > kBatchRecordsMax) return BatchTooLarge(kBatchRecordsMax, "records");
  if (header.producer_id >= 0 && (header.base_sequence < 0 || header.producer_epoch < 0)) {
    return InvalidRecord("the batch of producer " + std::to_string(header.producer_id) + " has a negative sequence or epoch");
  }
  return std::nullopt;
}

std::optional<BatchError> CheckCompression(Compression compression, int16_t api_version) {
  if (compression > Compression::kZstd) {
    return BatchError{.code = ErrorCode::kUnsupportedCompressionType,
                      .message = "compression type " + std::to_string(static_cast<int>(compression)) + " is unknown"};
  }
  if (compression == Compression::kZstd && api_version < kFirstZstdProduceVersion) {
    return BatchError{.code = ErrorCode::kUnsupportedCompressionType, .message = "zstd needs Produce v7 or later"};
  }
  return std::nullopt;
}

std::optional<BatchError> CheckRecord(const ParsedRecord& record) {
  for (const ParsedRecord::Header& header : record.headers) {
    if (!IsUtf8(header.key)) return InvalidRecord("a header key is not UTF-8");
  }
  return std::nullopt;
}

std::optional<BatchError> TranscodeRecords(std::string_view records, const BatchHeader& header, OutputBuffer& out) {
  if (records.size() > kBatchBytesMax) return BatchTooLarge(kBatchBytesMax, "bytes");
  // A record grows by a few bytes, because its timestamp is no longer a delta. The count is not verified yet.
  out.Reserve(records.size() + std::min(records.size(), size_t{8} * static_cast<size_t>(header.records_count)));
  Reader reader(records);
  ParsedRecord record;
  for (int32_t index = 0; index < header.records_count; ++index) {
    std::optional<BatchError> error =
        ReadKafkaRecord(reader, header.base_timestamp, record)
            ? CheckRecord(record)
            : InvalidRecord("a record is missing, is malformed or has more than " + std::to_string(kRecordHeadersMax) + " headers");
    if (error) {
      error->record_index = index;
      return error;
    }
    AppendFlotillaRecord(record, out);
    if (out.size() > kBatchBytesMax) return BatchTooLarge(kBatchBytesMax, "bytes");
  }
  if (!reader.rest().empty()) return InvalidRecord("the batch has data after its " + std::to_string(header.records_count) + " records");
  return std::nullopt;
}

ProducedBatch MakeProducedBatch(const BatchHeader& header, client::Codec codec, Bytes content, size_t record_set_bytes) {
  ProducedBatch batch = {.record_count = header.records_count,
                         .codec = codec,
                         .uncompressed_bytes = codec == client::Codec::kNone ? 0 : static_cast<int32_t>(record_set_bytes),
                         .content = std::move(content)};
  if (header.producer_id >= 0) {
    batch.producer_id = header.producer_id;
    batch.producer_epoch = header.producer_epoch;
    batch.base_sequence = header.base_sequence;
  }
  batch.crc32c = crc32c::Value(batch.content.view());
  return batch;
}

}  // namespace

bool IsCompressedBatch(std::string_view records) {
  Reader reader(records);
  return ReadBatchHeader(reader).compression() != Compression::kNone;
}

ProduceResult TranscodeProduced(std::string_view records, const ProduceOptions& options, DecompressionBudget& budget) {
  Reader reader(records);
  const BatchHeader header = ReadBatchHeader(reader);
  const Compression compression = header.compression();
  if (auto error = CheckFraming(records, header)) return *std::move(error);
  if (auto error = CheckBatchHeader(header, options.transactional)) return *std::move(error);
  if (auto error = CheckCompression(compression, options.api_version)) return *std::move(error);

  const bool compressed = compression != Compression::kNone;
  Result<kafka_batch::Decompressed> plain = kafka_batch::Decompressed{.records = Bytes(nullptr, reader.rest())};
  if (compressed) plain = Decompress(compression, reader.rest(), budget.bytes_left);
  if (!plain.ok()) {
    const bool too_large = plain.status().reason() == Reason::kLimitExceeded;
    return BatchError{.code = too_large ? ErrorCode::kMessageTooLarge : ErrorCode::kInvalidRecord,
                      .message = std::string(plain.status().message())};
  }
  if (compressed && options.nodes_store_kafka_batches) {
    const size_t bytes = kafka_batch::PortableRecordSetBytes(records, *plain).value_or(0);
    if (records.size() < bytes) return MakeProducedBatch(header, client::Codec::kKafka, Bytes::Copy(records), bytes);
  }
  OutputBuffer record_set;
  if (auto error = TranscodeRecords(plain->records.view(), header, record_set)) return *std::move(error);
  const size_t bytes = record_set.size();
  Bytes frame = compressed ? CompressLz4(record_set.view()) : Bytes();
  if (frame.empty()) return MakeProducedBatch(header, client::Codec::kNone, record_set.Finish(), bytes);
  return MakeProducedBatch(header, client::Codec::kLz4, std::move(frame), bytes);
}

}  // namespace flotilla::gateway::wire
