#include "storage/log/batch_header.h"

#include <string>

#include "storage/base/coding.h"

namespace flotilla::storage {
namespace {

constexpr uint8_t kBatchVersion = 1;
constexpr uint8_t kTransactionalVersion = 2;

// Where each field stands in the header.
enum BatchAt : size_t {
  kBatchAtVersion = 0,
  kBatchAtCodec = 1,
  kBatchAtAttributes = 2,
  kBatchAtCrc = 4,
  kBatchAtUncompressedBytes = 8,
  kBatchAtEpoch = 12,
  kBatchAtAppendTimestamp = 16,
  kBatchAtProducerId = 24,
  kBatchAtBaseSequence = 32,
  kBatchAtTransactionId = 40,
};
static_assert(kBatchAtBaseSequence + 8 == kBatchHeaderBytes);
static_assert(kBatchAtTransactionId + 8 == kTransactionalHeaderBytes);

// Bits of the attributes.
constexpr uint16_t kAppendTime = 1 << 0;
constexpr uint16_t kScopePartition = 1 << 1;
constexpr uint16_t kScopeTopic = 1 << 2;
constexpr uint16_t kTransactional = 1 << 3;
constexpr uint16_t kKnownAttributes = kAppendTime | kScopePartition | kScopeTopic;

bool HasTransactionalHeader(std::string_view payload) { return payload.starts_with(static_cast<char>(kTransactionalVersion)); }
size_t HeaderBytesOf(std::string_view payload) { return HasTransactionalHeader(payload) ? kTransactionalHeaderBytes : kBatchHeaderBytes; }

uint16_t AttributesOf(const BatchHeader& header) {
  uint16_t bits = 0;
  if (header.timestamp_type == TimestampType::kAppendTime) bits |= kAppendTime;
  if (header.producer.scope == SequenceScope::kPartition) bits |= kScopePartition;
  if (header.producer.scope == SequenceScope::kTopic) bits |= kScopeTopic;
  if (header.transaction != TransactionId{}) bits |= kTransactional;
  return bits;
}

Status CorruptBatchHeader(const std::string& what) {
  return Status(Reason::kCorruptMessage, "batch header: " + what + "; these bytes are not a batch of this format");
}

}  // namespace

void EncodeBatchHeader(const BatchHeader& header, char* out) {
  const bool transactional = header.transaction != TransactionId{};
  PutLittle<uint8_t>(transactional ? kTransactionalVersion : kBatchVersion, out + kBatchAtVersion);
  PutLittle<uint8_t>(static_cast<uint8_t>(header.codec), out + kBatchAtCodec);
  PutLittle<uint16_t>(AttributesOf(header), out + kBatchAtAttributes);
  PutLittle<uint32_t>(header.crc32c, out + kBatchAtCrc);
  PutLittle<uint32_t>(header.uncompressed_bytes, out + kBatchAtUncompressedBytes);
  PutLittle<uint32_t>(header.producer.epoch, out + kBatchAtEpoch);
  PutLittle<int64_t>(header.append_timestamp_ms, out + kBatchAtAppendTimestamp);
  PutLittle<uint64_t>(header.producer.producer_id, out + kBatchAtProducerId);
  PutLittle<uint64_t>(header.producer.base_sequence, out + kBatchAtBaseSequence);
  if (transactional) PutLittle<uint64_t>(header.transaction.value(), out + kBatchAtTransactionId);
}

Result<BatchHeader> DecodeBatchHeader(std::string_view payload) {
  if (payload.size() < HeaderBytesOf(payload)) {
    return CorruptBatchHeader(std::to_string(payload.size()) + " bytes, a header takes " + std::to_string(HeaderBytesOf(payload)));
  }
  const char* at = payload.data();
  const auto version = GetLittle<uint8_t>(at + kBatchAtVersion);
  const bool transactional = HasTransactionalHeader(payload);
  if (version != kBatchVersion && !transactional) return CorruptBatchHeader("version " + std::to_string(version) + ", not 1 or 2");
  const auto codec = GetLittle<uint8_t>(at + kBatchAtCodec);
  if (!IsCodec(codec)) return CorruptBatchHeader("unknown codec " + std::to_string(codec));
  const auto attributes = GetLittle<uint16_t>(at + kBatchAtAttributes);
  const int other_attributes = attributes & ~kKnownAttributes;
  if (other_attributes != (transactional ? kTransactional : 0))
    return CorruptBatchHeader("unknown attributes " + std::to_string(attributes));
  BatchHeader header;
  if (transactional) {
    header.transaction = TransactionId{GetLittle<uint64_t>(at + kBatchAtTransactionId)};
    if (header.transaction == TransactionId{}) return CorruptBatchHeader("a transactional batch without a transaction id");
  }
  header.codec = static_cast<Codec>(codec);
  header.timestamp_type = (attributes & kAppendTime) != 0 ? TimestampType::kAppendTime : TimestampType::kCreateTime;
  header.crc32c = GetLittle<uint32_t>(at + kBatchAtCrc);
  header.uncompressed_bytes = GetLittle<uint32_t>(at + kBatchAtUncompressedBytes);
  header.append_timestamp_ms = GetLittle<int64_t>(at + kBatchAtAppendTimestamp);
  header.producer = {.producer_id = GetLittle<uint64_t>(at + kBatchAtProducerId),
                     .epoch = GetLittle<uint32_t>(at + kBatchAtEpoch),
                     .base_sequence = GetLittle<uint64_t>(at + kBatchAtBaseSequence),
                     .scope = SequenceScope::kNone};
  const int scopes = ((attributes & kScopePartition) != 0) + ((attributes & kScopeTopic) != 0);
  if (scopes != (header.producer.producer_id == 0 ? 0 : 1)) return CorruptBatchHeader("a sequence scope that does not fit to the producer");
  if (scopes == 1) {
    header.producer.scope = (attributes & kScopeTopic) != 0 ? SequenceScope::kTopic : SequenceScope::kPartition;
  } else if (header.producer != ProducerBatch{}) {
    return CorruptBatchHeader("a sequence without a producer");
  }
  if ((header.codec == Codec::kNone) != (header.uncompressed_bytes == 0))
    return CorruptBatchHeader("an uncompressed size that does not fit to the codec");
  return header;
}

Bytes RecordsOf(const Bytes& payload) {
  const size_t header_bytes = HeaderBytesOf(payload.view());
  return payload.Slice(header_bytes, payload.size() - header_bytes);
}

}  // namespace flotilla::storage
