#pragma once

#include <cstddef>
#include <string_view>

namespace flotilla {

// Kafka's rule, which is also Flotilla's. A legal name is ASCII, and therefore fit for a protobuf string.
inline bool IsLegalTopicName(std::string_view name) {
  constexpr size_t kBytesMax = 249;
  constexpr std::string_view kLegalCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
  return !name.empty() && name.size() <= kBytesMax && name != "." && name != ".." &&
         name.find_first_not_of(kLegalCharacters) == std::string_view::npos;
}

}  // namespace flotilla
