// Byte strings for tests, written in hex.
#pragma once

#include <string>
#include <string_view>

namespace flotilla::gateway::wire {

// Spaces between bytes are ignored.
inline std::string Hex(std::string_view digits) {
  std::string bytes;
  for (size_t i = 0; i < digits.size(); ++i) {
    if (digits[i] != ' ') bytes += static_cast<char>(std::stoi(std::string(digits.substr(i++, 2)), nullptr, 16));
  }
  return bytes;
}

}  // namespace flotilla::gateway::wire
