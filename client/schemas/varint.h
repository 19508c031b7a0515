// The variable-length integers of Protobuf, and the zigzag form that Avro and Confluent's message indexes use.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/base/varint.h"

namespace flotilla::schemas {

// Removes it from `in`. Nothing: it is truncated, or longer than ten bytes.
inline std::optional<uint64_t> TakeVarint(std::string_view& in) {
  uint64_t number = 0;
  for (size_t i = 0; i < in.size() && i < 10; ++i) {
    const auto byte = static_cast<uint8_t>(in[i]);
    number |= uint64_t{byte & 0x7FU} << (7 * i);
    if (byte >= 0x80) continue;
    in.remove_prefix(i + 1);
    return number;
  }
  return std::nullopt;
}

inline int64_t FromZigzag(uint64_t number) { return static_cast<int64_t>((number >> 1U) ^ (0 - (number & 1U))); }

inline void AppendZigzag(int64_t number, std::string& out) { AppendVarint(ZigZag(number), &out); }

inline std::optional<int64_t> TakeZigzag(std::string_view& in) {
  const std::optional<uint64_t> number = TakeVarint(in);
  return number ? std::optional(FromZigzag(*number)) : std::nullopt;
}

}  // namespace flotilla::schemas
