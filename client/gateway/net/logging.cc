#include "client/gateway/net/logging.h"

#include <utility>

namespace flotilla::gateway {

std::string Escaped(std::string_view text) {
  constexpr size_t kBytesMax = 256;  // holds a topic name
  constexpr std::string_view kHexDigits = "0123456789abcdef";
  std::string escaped = "\"";
  for (const char character : text.substr(0, kBytesMax)) {
    const auto byte = static_cast<unsigned char>(character);
    if (byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\') {
      escaped += character;
    } else {
      escaped += "\\x";
      escaped += kHexDigits[byte >> 4];
      escaped += kHexDigits[byte & 15];
    }
  }
  escaped += text.size() > kBytesMax ? "\"..." : "\"";
  return escaped;
}

bool LogLimiter::Allow(std::string key) {
  constexpr size_t kKeysMax = 100;
  if (const MonotonicTime now = clock_.Now(); now >= window_end_) {
    window_end_ = now + std::chrono::minutes(1);
    logged_.clear();
  }
  return logged_.size() < kKeysMax && logged_.insert(std::move(key)).second;
}

}  // namespace flotilla::gateway
