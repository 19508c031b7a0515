// The header that precedes the records in the payload of a partition's data entry. Grammar: server/partition/README.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::storage {

// Stored in entries, with the numbers of flotilla.v1.Codec: never reused.
enum class Codec : uint8_t { kNone = 1, kLz4 = 2, kZstd = 3, kKafka = 4 };

inline bool IsCodec(uint32_t number) { return number >= 1 && number <= 4; }

// Stored, with the numbers of flotilla.v1: never reused.
enum class TimestampType : uint8_t { kCreateTime = 1, kAppendTime = 2 };
enum class SequenceScope : uint8_t { kNone = 0, kPartition = 1, kTopic = 2 };

// Who sent a batch, and which one of his it is.
struct ProducerBatch {
  uint64_t producer_id = 0;  // 0: nobody; then all of it is 0
  uint32_t epoch = 0;
  uint64_t base_sequence = 0;  // of the first record
  SequenceScope scope = SequenceScope::kNone;
  // `base_sequence` has only its low 31 bits. The leader widens it (producer_state.h), so this is never stored.
  bool sequence_wraps = false;
  // Kafka's rules, as in flotilla.v1.RecordBatch. Only the leader needs them, so they are not stored either.
  bool accept_unknown_producer = false;
  bool deduplicate_by_sequence = false;
  bool operator==(const ProducerBatch&) const = default;
};

struct BatchHeader {
  Codec codec = Codec::kNone;
  TimestampType timestamp_type = TimestampType::kCreateTime;
  ProducerBatch producer;
  // When the leader appended it, by its clock.
  int64_t append_timestamp_ms = 0;
  // CRC32C of the records as stored.
  uint32_t crc32c = 0;
  // Of the RecordSet before compression; 0 when it is not compressed.
  uint32_t uncompressed_bytes = 0;
  // 0: none. A header with a transaction has version 2.
  TransactionId transaction = {};
  bool operator==(const BatchHeader&) const = default;
};

inline constexpr size_t kBatchHeaderBytes = 40;
inline constexpr size_t kTransactionalHeaderBytes = 48;

inline size_t EncodedBytes(const BatchHeader& header) {
  return header.transaction == TransactionId{} ? kBatchHeaderBytes : kTransactionalHeaderBytes;
}
// Writes EncodedBytes(header) bytes.
void EncodeBatchHeader(const BatchHeader& header, char* out);
// CORRUPT_MESSAGE: too short, of an unknown version, with unknown attributes, or impossible.
Result<BatchHeader> DecodeBatchHeader(std::string_view payload);
// The records behind the header of a payload that has one.
Bytes RecordsOf(const Bytes& payload);

}  // namespace flotilla::storage
