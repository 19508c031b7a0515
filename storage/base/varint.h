// Writing the variable-length integers that Protobuf, Kafka, Avro, Thrift and RocksDB share.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string>

namespace flotilla {

inline constexpr size_t kVarintBytesMax = 10;

constexpr uint64_t ZigZag(int64_t value) { return (static_cast<uint64_t>(value) << 1) ^ static_cast<uint64_t>(value >> 63); }
constexpr size_t VarintSize(uint64_t value) { return (static_cast<size_t>(std::bit_width(value | 1)) + 6) / 7; }

// Returns the end of what it wrote. The caller has reserved the space.
inline char* PutVarint(char* out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *out++ = static_cast<char>(value | 0x80);
  *out++ = static_cast<char>(value);
  return out;
}

inline void AppendVarint(uint64_t value, std::string* out) {
  std::array<char, kVarintBytesMax> bytes{};
  out->append(bytes.data(), static_cast<size_t>(PutVarint(bytes.data(), value) - bytes.data()));
}

}  // namespace flotilla
