#include "client/gateway/net/logging.h"

#include <utility>

#include "storage/base/text.h"

namespace flotilla::gateway {

std::string Escaped(std::string_view text) {
  constexpr size_t kBytesMax = 256;  // holds a topic name
  std::string escaped = '"' + EscapeBytes(text.substr(0, kBytesMax), R"("\)");
  escaped += text.size() > kBytesMax ? "\"..." : "\"";
  return escaped;
}

bool LogLimiter::Allow(std::string key) {
  constexpr size_t kKeysMax = 100;
  const std::lock_guard lock(mutex_);
  if (const MonotonicTime now = clock_.Now(); now >= window_end_) {
    window_end_ = now + std::chrono::minutes(1);
    logged_.clear();
  }
  return logged_.size() < kKeysMax && logged_.insert(std::move(key)).second;
}

}  // namespace flotilla::gateway
