#include "server/coordinator/groups/embedded_protocol.h"

#include <bit>

#include "storage/base/coding.h"

namespace flotilla::groups {
namespace {

constexpr uint32_t kNullLength = UINT32_MAX;

uint16_t ReadBig16(ByteReader& in) { return std::byteswap(in.Little<uint16_t>()); }
uint32_t ReadBig32(ByteReader& in) { return std::byteswap(in.Little<uint32_t>()); }
void AppendBig16(uint16_t value, std::string* out) { AppendLittle<uint16_t>(std::byteswap(value), out); }

std::string_view ReadUserData(ByteReader& in) {
  const uint32_t length = ReadBig32(in);
  return in.Take(length == kNullLength ? 0 : length);
}

PartitionsByTopic ReadPartitions(ByteReader& in) {
  PartitionsByTopic partitions;
  for (uint32_t topics = ReadBig32(in); topics > 0 && in.ok(); --topics) {
    std::set<uint32_t>& numbers = partitions[std::string(in.Take(ReadBig16(in)))];
    for (uint32_t count = ReadBig32(in); count > 0 && in.ok(); --count) numbers.insert(ReadBig32(in));
  }
  return partitions;
}

}  // namespace

std::optional<PartitionsByTopic> DecodeOwnedPartitions(std::string_view subscription) {
  ByteReader in(subscription);
  const uint16_t version = ReadBig16(in);
  for (uint32_t topics = ReadBig32(in); topics > 0 && in.ok(); --topics) in.Take(ReadBig16(in));
  ReadUserData(in);
  PartitionsByTopic owned = version == 0 ? PartitionsByTopic() : ReadPartitions(in);
  if (!in.ok()) return std::nullopt;
  return owned;
}

bool IsPlainAssignment(std::string_view assignment) {
  ByteReader in(assignment);
  ReadBig16(in);
  ReadPartitions(in);
  return ReadUserData(in).empty() && in.ok();
}

std::string EncodeAssignment(const PartitionsByTopic& partitions) {
  std::string out;
  AppendBig16(0, &out);  // every client reads version 0, and later versions have no further fields
  AppendBig32(static_cast<uint32_t>(partitions.size()), &out);
  for (const auto& [topic, numbers] : partitions) {
    AppendBig16(static_cast<uint16_t>(topic.size()), &out);
    out += topic;
    AppendBig32(static_cast<uint32_t>(numbers.size()), &out);
    for (const uint32_t number : numbers) AppendBig32(number, &out);
  }
  AppendBig32(kNullLength, &out);
  return out;
}

}  // namespace flotilla::groups
