// A Bloom filter of keys, of fixed size, with three bits in one word.
//
// One thread adds at a time, while other threads may query. A query sees at least the keys that were added before its task was posted.
#pragma once

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

namespace flotilla::partition {

class KeyFilter {
 public:
  // The false positive rate is about 1% with `keys` keys, up to two million.
  explicit KeyFilter(uint64_t keys) : words_(std::bit_ceil(std::clamp(keys / kKeysPerWord, kWordsMin, kWordsMax))) {}

  void Add(std::string_view key) {
    const Position position = PositionOf(key);
    std::atomic<uint64_t>& word = words_[position.word];
    word.store(word.load(std::memory_order_relaxed) | position.bits, std::memory_order_relaxed);
  }
  bool MayHave(std::string_view key) const {
    const Position position = PositionOf(key);
    return (words_[position.word].load(std::memory_order_relaxed) & position.bits) == position.bits;
  }

 private:
  static constexpr uint64_t kKeysPerWord = 4;
  static constexpr uint64_t kWordsMin = 64;
  static constexpr uint64_t kWordsMax = uint64_t{512} * 1024;  // 4 MiB

  struct Position {
    size_t word;
    uint64_t bits;
  };
  Position PositionOf(std::string_view key) const {
    const uint64_t hash = std::hash<std::string_view>()(key);
    const auto bit = [hash](int shift) { return uint64_t{1} << ((hash >> shift) % 64); };
    return {.word = (hash >> 18) & (words_.size() - 1), .bits = bit(0) | bit(6) | bit(12)};
  }

  std::vector<std::atomic<uint64_t>> words_;
};

}  // namespace flotilla::partition
