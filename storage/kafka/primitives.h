// Reading and writing Kafka's primitive types: big-endian integers and varints.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>
#include <utility>

#include "storage/base/bytes.h"
#include "storage/base/varint.h"

namespace flotilla::kafka_batch {

// The Put functions return the end of what they wrote. The caller has reserved the space.
template <typename Integer>
char* PutInt(char* out, Integer value) {
  const auto bits = static_cast<uint64_t>(static_cast<int64_t>(value));
  for (size_t i = sizeof(Integer); i > 0; --i) *out++ = static_cast<char>(bits >> (8 * (i - 1)));
  return out;
}

inline char* PutRaw(char* out, std::string_view bytes) {
  if (!bytes.empty()) std::memcpy(out, bytes.data(), bytes.size());
  return out + bytes.size();
}

// After the first failure every read returns zero or nothing, so a caller checks ok() once after a series of reads.
class Reader {
 public:
  explicit Reader(std::string_view bytes) : rest_(bytes) {}

  bool ok() const { return ok_; }
  std::string_view rest() const { return rest_; }
  // No varint so far had more bytes than its value needs.
  bool canonical() const { return canonical_; }

  void Fail() {
    ok_ = false;
    rest_ = {};
  }

  std::string_view Take(uint64_t count) {
    if (count > rest_.size()) {
      Fail();
      return {};
    }
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }

  template <typename Integer>
  Integer Int() {
    uint64_t bits = 0;
    for (const char byte : Take(sizeof(Integer))) bits = bits << 8 | static_cast<uint8_t>(byte);
    return static_cast<Integer>(bits);
  }

  uint64_t Varint() {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      if (shift == 63 && byte > 1) break;
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte == 0 && shift > 0) canonical_ = false;
      if (byte < 0x80) return value;
    }
    Fail();
    return 0;
  }

  int64_t SignedVarint() {
    const uint64_t value = Varint();
    return static_cast<int64_t>(value >> 1) ^ -static_cast<int64_t>(value & 1);
  }

 private:
  std::string_view rest_;
  bool ok_ = true;
  bool canonical_ = true;
};

// A growing output buffer. Unlike std::string, it does not zero the memory that is about to be written.
class OutputBuffer {
 public:
  // Returns the end of the content, with space for `count` more bytes. Invalidates earlier pointers.
  char* Reserve(size_t count) {
    if (!memory_ || count > capacity_ - size_) Grow(size_ + count);
    return data() + size_;
  }
  // Sets the end of the content, inside the reserved space.
  void SetEnd(const char* end) { size_ = static_cast<size_t>(end - memory_.get()); }

  char* data() { return memory_.get(); }
  size_t size() const { return size_; }
  std::string_view view() const { return {memory_.get(), size_}; }

  // Returns the content and leaves the buffer empty.
  Bytes Finish() {
    const std::string_view content = view();
    size_ = 0;
    capacity_ = 0;
    return {std::exchange(memory_, nullptr), content};
  }

 private:
  void Grow(size_t needed) {
    capacity_ = std::max({needed, 2 * capacity_, size_t{128}});
    std::shared_ptr<char[]> larger(new char[capacity_]);
    PutRaw(larger.get(), view());
    memory_ = std::move(larger);
  }

  std::shared_ptr<char[]> memory_;
  size_t size_ = 0;
  size_t capacity_ = 0;
};

}  // namespace flotilla::kafka_batch
