// One record in Kafka's format and in Flotilla's, and the header of a Kafka batch. Internal to this folder; the README has the grammars.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "client/gateway/kafka/wire/primitives.h"

namespace flotilla::gateway::wire {

inline constexpr int64_t kNoTimestamp = -1;

// Views into the parsed bytes. One instance is reused for all records of a batch, so parsing a record does not allocate.
struct ParsedRecord {
  struct Header {
    std::string_view key;
    std::optional<std::string_view> value;
  };
  std::optional<std::string_view> key;
  std::optional<std::string_view> value;
  std::vector<Header> headers;
  int64_t timestamp_ms = kNoTimestamp;
};

// The header of a record batch of magic 2.
struct BatchHeader {
  static constexpr size_t kBytes = 61;
  static constexpr size_t kLengthEnd = 12;  // batch_length counts the bytes from here
  static constexpr size_t kMagicPosition = 16;
  static constexpr size_t kCrcEnd = 21;  // the CRC covers the bytes from here
  static constexpr int8_t kMagic = 2;

  // Bits of `attributes`.
  static constexpr uint16_t kCompressionMask = 0x07;
  static constexpr uint16_t kLogAppendTime = 0x08;
  static constexpr uint16_t kTransactional = 0x10;
  static constexpr uint16_t kControl = 0x20;

  int64_t base_offset = 0;
  int32_t batch_length = 0;
  int32_t partition_leader_epoch = -1;
  uint32_t crc = 0;
  uint16_t attributes = 0;
  int32_t last_offset_delta = 0;
  int64_t base_timestamp = kNoTimestamp;
  int64_t max_timestamp = kNoTimestamp;
  int64_t producer_id = -1;
  int16_t producer_epoch = -1;
  int32_t base_sequence = -1;
  int32_t records_count = 0;
};

// Does not check the magic.
BatchHeader ReadBatchHeader(Reader& reader);
// Writes the header into the first kBytes of a batch of `size` bytes whose records are in place. Computes the length and the CRC.
void WriteBatchHeader(const BatchHeader& header, char* batch, size_t size);

// Reads the next record and ignores its offset delta. False if it is malformed or has more than kRecordHeadersMax headers.
bool ReadKafkaRecord(Reader& reader, int64_t base_timestamp, ParsedRecord& record);
// Appends the record, unless that would make `out` larger than `size_max`.
bool AppendKafkaRecord(const ParsedRecord& record, int64_t base_timestamp, int32_t offset_delta, size_t size_max, OutputBuffer& out);

// Parses a serialized flotilla.v1.Record. False if it is malformed or has a negative timestamp. A record without a timestamp gets
// `append_timestamp_ms`, unless it has `no_timestamp`.
bool ReadFlotillaRecord(std::string_view bytes, int64_t append_timestamp_ms, ParsedRecord& record);
// Appends an element of a flotilla.v1.RecordSet, with the same bytes as protobuf's serializer.
void AppendFlotillaRecord(const ParsedRecord& record, OutputBuffer& out);

}  // namespace flotilla::gateway::wire
