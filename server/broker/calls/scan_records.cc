#include "server/broker/calls/scan_records.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "flotilla/v1/consume.pb.h"
#include "server/partition/record_walk.h"

namespace flotilla::broker {
namespace {

using google::protobuf::io::CodedInputStream;
using google::protobuf::io::CodedOutputStream;

// A tag is the field number << 3 | the wire type: 0 for a varint, 2 for bytes with a length.
constexpr uint8_t kScanRecordsTag = v1::ScanResponse::kRecordsFieldNumber << 3 | 2;
constexpr uint8_t kStoredRecordTag = v1::StoredRecord::kRecordFieldNumber << 3 | 2;
constexpr uint8_t kStoredPartitionTag = v1::StoredRecord::kPartitionFieldNumber << 3;
constexpr uint8_t kStoredOffsetTag = v1::StoredRecord::kOffsetFieldNumber << 3;
constexpr uint8_t kStoredTimestampTag = v1::StoredRecord::kAppendTimestampMsFieldNumber << 3;

// As protobuf does, these omit a field that is zero.
size_t VarintFieldBytes(uint64_t value) { return value == 0 ? 0 : 1 + CodedOutputStream::VarintSize64(value); }
uint8_t* WriteVarintField(uint8_t tag, uint64_t value, uint8_t* out) {
  if (value == 0) return out;
  *out = tag;
  return CodedOutputStream::WriteVarint64ToArray(value, out + 1);
}

size_t SizedFieldBytes(size_t bytes) { return 1 + CodedOutputStream::VarintSize64(bytes) + bytes; }
uint8_t* BeginSizedField(uint8_t tag, size_t bytes, uint8_t* out) {
  *out = tag;
  return CodedOutputStream::WriteVarint64ToArray(bytes, out + 1);
}

size_t StoredRecordBytes(const partition::KeyedRecord& record, uint32_t partition) {
  return SizedFieldBytes(record.record.size()) + VarintFieldBytes(partition) + VarintFieldBytes(record.offset.value()) +
         VarintFieldBytes(static_cast<uint64_t>(record.append_timestamp_ms));
}

}  // namespace

ScanRecords EncodeScanRecords(const std::vector<std::optional<partition::KeyedRecord>>& records, uint32_t partition) {
  size_t bytes = 0;
  for (const std::optional<partition::KeyedRecord>& record : records) bytes += SizedFieldBytes(StoredRecordBytes(*record, partition));
  std::string response(bytes, '\0');
  auto* out = reinterpret_cast<uint8_t*>(response.data());
  for (const std::optional<partition::KeyedRecord>& record : records) {
    out = BeginSizedField(kScanRecordsTag, StoredRecordBytes(*record, partition), out);
    out = BeginSizedField(kStoredRecordTag, record->record.size(), out);
    out = std::copy_n(reinterpret_cast<const uint8_t*>(record->record.data()), record->record.size(), out);
    out = WriteVarintField(kStoredPartitionTag, partition, out);
    out = WriteVarintField(kStoredOffsetTag, record->offset.value(), out);
    out = WriteVarintField(kStoredTimestampTag, static_cast<uint64_t>(record->append_timestamp_ms), out);
  }
  std::string no_token;
  return DecodeScanRecords(Bytes(std::move(response)), &no_token).value();
}

// Every node writes fields in the order of their numbers: the records precede the token, and a StoredRecord begins with its record.
std::optional<ScanRecords> DecodeScanRecords(Bytes response, std::string* next_page_token) {
  ScanRecords decoded{.bytes = std::move(response), .records = {}};
  const std::string_view bytes = decoded.bytes.view();
  CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()), static_cast<int>(bytes.size()));
  size_t begin = 0;
  while (in.ExpectTag(kScanRecordsTag)) {
    int size = 0;
    if (!in.ReadVarintSizeAsInt(&size) || !in.Skip(size)) return std::nullopt;
    const auto end = static_cast<size_t>(in.CurrentPosition());
    const std::string_view stored = bytes.substr(end - static_cast<size_t>(size), static_cast<size_t>(size));
    partition::RecordWalk walk(stored);
    if (!stored.starts_with(static_cast<char>(kStoredRecordTag)) || !walk.Next()) return std::nullopt;
    decoded.records.push_back({.key = walk.record().key.value_or(""), .encoded = bytes.substr(begin, end - begin)});
    begin = end;
  }
  v1::ScanResponse rest;
  if (!rest.ParseFromArray(bytes.data() + begin, static_cast<int>(bytes.size() - begin)) || rest.records_size() != 0) return std::nullopt;
  *next_page_token = rest.next_page_token();
  return decoded;
}

// Keys are hashed to partitions, so a partition's share of a page is binomial: this is its mean, three standard deviations and a margin.
size_t ScanKeysPerPartition(size_t page_size, size_t partitions) {
  const double mean = static_cast<double>(page_size) / static_cast<double>(std::max<size_t>(partitions, 1));
  return std::min(page_size, static_cast<size_t>(mean + 3 * std::sqrt(mean)) + 6);
}

}  // namespace flotilla::broker
