// For a compaction with a minimum lag: the last record before its end, of keys that have newer records after it. The key index knows only
// a key's newest record, which must not replace any yet.
//
// Memory is bounded. If the keys do not fit, those with the smallest hashes are kept. Each compaction has another seed, so every key gets
// its turn. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "storage/base/ids.h"

namespace flotilla::partition {

class LaggingKeys {
 public:
  LaggingKeys(LogIndex seed, size_t bytes_max) : seed_(seed), bytes_max_(bytes_max) {}

  // Call by ascending offset.
  void Add(std::string_view key, Offset offset);
  // Whether a later record of the key is known.
  bool HasAfter(std::string_view key, Offset offset) const;

 private:
  using HashedKey = std::pair<uint64_t, std::string>;
  HashedKey WithHash(std::string_view key) const;

  LogIndex seed_;
  size_t bytes_max_;
  size_t bytes_ = 0;
  std::map<HashedKey, Offset> last_;
};

}  // namespace flotilla::partition
