#include "server/partition/keys/lagging_keys.h"

#include <functional>
#include <iterator>

namespace flotilla::partition {
namespace {

// A node of the map, without the bytes of its key.
constexpr size_t kLaggingKeyOverheadBytes = 96;

}  // namespace

void LaggingKeys::Add(std::string_view key, Offset offset) {
  if (last_.insert_or_assign(WithHash(key), offset).second) bytes_ += key.size() + kLaggingKeyOverheadBytes;
  while (bytes_ > bytes_max_) {
    const auto largest = std::prev(last_.end());
    bytes_ -= largest->first.second.size() + kLaggingKeyOverheadBytes;
    last_.erase(largest);
  }
}

bool LaggingKeys::HasAfter(std::string_view key, Offset offset) const {
  const auto found = last_.find(WithHash(key));
  return found != last_.end() && found->second > offset;
}

LaggingKeys::HashedKey LaggingKeys::WithHash(std::string_view key) const {
  return {std::hash<std::string>()(std::to_string(seed_.value()).append(key)), std::string(key)};
}

}  // namespace flotilla::partition
