#include "client/gateway/kafka/wire/record_formats.h"

#include "client/cpp/wire_walk.h"
#include "client/gateway/kafka/wire/limits.h"
#include "storage/base/crc32c.h"

namespace flotilla::gateway::wire {
namespace {

using NullableView = std::optional<std::string_view>;

// ---- Kafka's fields: a zigzag varint length, -1 for null, then the bytes

NullableView ReadKafkaField(Reader& reader) {
  const int64_t length = reader.SignedVarint();
  if (length == -1) return std::nullopt;
  return reader.Take(static_cast<uint64_t>(length));  // any other negative length is too large
}

uint64_t ZigZagSize(size_t size) { return ZigZag(static_cast<int64_t>(size)); }

size_t KafkaFieldSize(const NullableView& field) { return field ? VarintSize(ZigZagSize(field->size())) + field->size() : 1; }

char* PutKafkaField(char* out, const NullableView& field) {
  if (!field) return PutVarint(out, ZigZag(-1));
  return PutRaw(PutVarint(out, ZigZagSize(field->size())), *field);
}

// ---- Flotilla's fields, by their numbers in flotilla/v1/records.proto

constexpr uint32_t kSetRecords = 1;
constexpr uint32_t kRecordKey = 1;
constexpr uint32_t kRecordValue = 2;
constexpr uint32_t kRecordHeaders = 3;
constexpr uint32_t kRecordTimestamp = 4;
constexpr uint32_t kRecordNoTimestamp = 5;
constexpr uint32_t kHeaderKey = 1;
constexpr uint32_t kHeaderValue = 2;
constexpr uint32_t kHeaderValueIsNull = 3;

size_t ProtoNumberSize(uint64_t number) { return 1 + VarintSize(number); }
size_t ProtoBytesSize(size_t length) { return ProtoNumberSize(length) + length; }

char* PutProtoNumber(char* out, uint32_t field, uint64_t number) { return PutVarint(PutVarint(out, field << 3), number); }
char* PutProtoLength(char* out, uint32_t field, size_t length) { return PutVarint(PutVarint(out, field << 3 | 2), length); }
char* PutProtoBytes(char* out, uint32_t field, std::string_view bytes) { return PutRaw(PutProtoLength(out, field, bytes.size()), bytes); }

size_t FlotillaHeaderSize(const ParsedRecord::Header& header) {
  const size_t key_size = header.key.empty() ? 0 : ProtoBytesSize(header.key.size());
  if (!header.value) return key_size + ProtoNumberSize(1);
  return key_size + (header.value->empty() ? 0 : ProtoBytesSize(header.value->size()));
}

char* PutFlotillaHeader(char* out, const ParsedRecord::Header& header) {
  out = PutProtoLength(out, kRecordHeaders, FlotillaHeaderSize(header));
  if (!header.key.empty()) out = PutProtoBytes(out, kHeaderKey, header.key);
  if (!header.value) return PutProtoNumber(out, kHeaderValueIsNull, 1);
  return header.value->empty() ? out : PutProtoBytes(out, kHeaderValue, *header.value);
}

bool ReadFlotillaHeader(std::string_view bytes, ParsedRecord::Header& header) {
  std::string_view value;
  bool is_null = false;
  client::WireWalk walk(bytes);
  while (walk.Next()) {
    if (walk.field() == kHeaderKey && walk.is_bytes()) header.key = walk.bytes();
    if (walk.field() == kHeaderValue && walk.is_bytes()) value = walk.bytes();
    if (walk.field() == kHeaderValueIsNull && walk.is_number()) is_null = walk.number() != 0;
  }
  if (!is_null) header.value = value;
  return walk.ok();
}

}  // namespace

BatchHeader ReadBatchHeader(Reader& reader) {
  BatchHeader header;
  header.base_offset = reader.Int<int64_t>();
  header.batch_length = reader.Int<int32_t>();
  header.partition_leader_epoch = reader.Int<int32_t>();
  reader.Take(sizeof BatchHeader::kMagic);
  header.crc = reader.Int<uint32_t>();
  header.attributes = reader.Int<uint16_t>();
  header.last_offset_delta = reader.Int<int32_t>();
  header.base_timestamp = reader.Int<int64_t>();
  header.max_timestamp = reader.Int<int64_t>();
  header.producer_id = reader.Int<int64_t>();
  header.producer_epoch = reader.Int<int16_t>();
  header.base_sequence = reader.Int<int32_t>();
  header.records_count = reader.Int<int32_t>();
  return header;
}

void WriteBatchHeader(const BatchHeader& header, char* batch, size_t size) {
  char* out = PutInt(batch, header.base_offset);
  out = PutInt(out, static_cast<int32_t>(size - BatchHeader::kLengthEnd));
  out = PutInt(out, header.partition_leader_epoch);
  char* crc = PutInt(out, BatchHeader::kMagic);
  out = PutInt(batch + BatchHeader::kCrcEnd, header.attributes);
  out = PutInt(out, header.last_offset_delta);
  out = PutInt(out, header.base_timestamp);
  out = PutInt(out, header.max_timestamp);
  out = PutInt(out, header.producer_id);
  out = PutInt(out, header.producer_epoch);
  out = PutInt(out, header.base_sequence);
  PutInt(out, header.records_count);
  PutInt(crc, crc32c::Value({batch + BatchHeader::kCrcEnd, size - BatchHeader::kCrcEnd}));
}

bool ReadKafkaRecord(Reader& reader, int64_t base_timestamp, ParsedRecord& record) {
  Reader fields(reader.Take(static_cast<uint64_t>(reader.SignedVarint())));
  fields.Take(1);  // attributes, unused
  // The sum wraps as it does in Java.
  record.timestamp_ms = static_cast<int64_t>(static_cast<uint64_t>(base_timestamp) + static_cast<uint64_t>(fields.SignedVarint()));
  fields.Varint();  // offset delta
  record.key = ReadKafkaField(fields);
  record.value = ReadKafkaField(fields);
  const int64_t headers = fields.SignedVarint();
  if (headers < 0 || headers > kRecordHeadersMax) return false;
  record.headers.clear();
  for (int64_t i = 0; i < headers && fields.ok(); ++i) {
    const NullableView key = ReadKafkaField(fields);
    if (!key) return false;
    record.headers.push_back({.key = *key, .value = ReadKafkaField(fields)});
  }
  return fields.ok() && fields.rest().empty();
}

bool AppendKafkaRecord(const ParsedRecord& record, int64_t base_timestamp, int32_t offset_delta, size_t size_max, OutputBuffer& out) {
  const uint64_t timestamp_delta =
      ZigZag(static_cast<int64_t>(static_cast<uint64_t>(record.timestamp_ms) - static_cast<uint64_t>(base_timestamp)));
  size_t length = 1 + VarintSize(timestamp_delta) + VarintSize(ZigZag(offset_delta)) + KafkaFieldSize(record.key) +
                  KafkaFieldSize(record.value) + VarintSize(ZigZagSize(record.headers.size()));
  for (const ParsedRecord::Header& header : record.headers) length += KafkaFieldSize(header.key) + KafkaFieldSize(header.value);
  const size_t size = VarintSize(ZigZagSize(length)) + length;
  if (out.size() + size > size_max) return false;

  char* at = PutVarint(out.Reserve(size), ZigZagSize(length));
  *at++ = 0;  // attributes
  at = PutVarint(at, timestamp_delta);
  at = PutVarint(at, ZigZag(offset_delta));
  at = PutKafkaField(at, record.key);
  at = PutKafkaField(at, record.value);
  at = PutVarint(at, ZigZagSize(record.headers.size()));
  for (const ParsedRecord::Header& header : record.headers) at = PutKafkaField(PutKafkaField(at, header.key), header.value);
  out.SetEnd(at);
  return true;
}

bool ReadFlotillaRecord(std::string_view bytes, int64_t append_timestamp_ms, ParsedRecord& record) {
  record.key.reset();
  record.value.reset();
  record.headers.clear();
  record.timestamp_ms = kNoTimestamp;
  bool no_timestamp = false;
  client::WireWalk walk(bytes);
  while (walk.Next()) {
    if (walk.field() == kRecordKey && walk.is_bytes()) {
      record.key = walk.bytes();
    } else if (walk.field() == kRecordValue && walk.is_bytes()) {
      record.value = walk.bytes();
    } else if (walk.field() == kRecordHeaders && walk.is_bytes()) {
      if (record.headers.size() == size_t{kRecordHeadersMax}) return false;
      if (!ReadFlotillaHeader(walk.bytes(), record.headers.emplace_back())) return false;
    } else if (walk.field() == kRecordTimestamp && walk.is_number()) {
      if (walk.number() < 0) return false;
      record.timestamp_ms = walk.number();
    } else if (walk.field() == kRecordNoTimestamp && walk.is_number()) {
      no_timestamp = walk.number() != 0;
    }
  }
  if (record.timestamp_ms == kNoTimestamp && !no_timestamp) record.timestamp_ms = append_timestamp_ms;
  return walk.ok();
}

void AppendFlotillaRecord(const ParsedRecord& record, OutputBuffer& out) {
  const bool has_timestamp = record.timestamp_ms != kNoTimestamp;
  const uint64_t timestamp_or_flag = has_timestamp ? static_cast<uint64_t>(record.timestamp_ms) : 1;
  size_t length = ProtoNumberSize(timestamp_or_flag);
  if (record.key) length += ProtoBytesSize(record.key->size());
  if (record.value) length += ProtoBytesSize(record.value->size());
  for (const ParsedRecord::Header& header : record.headers) length += ProtoBytesSize(FlotillaHeaderSize(header));

  char* at = PutProtoLength(out.Reserve(ProtoBytesSize(length)), kSetRecords, length);
  if (record.key) at = PutProtoBytes(at, kRecordKey, *record.key);
  if (record.value) at = PutProtoBytes(at, kRecordValue, *record.value);
  for (const ParsedRecord::Header& header : record.headers) at = PutFlotillaHeader(at, header);
  out.SetEnd(PutProtoNumber(at, has_timestamp ? kRecordTimestamp : kRecordNoTimestamp, timestamp_or_flag));
}

}  // namespace flotilla::gateway::wire
