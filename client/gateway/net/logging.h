// Keeps what clients send from forging or flooding the log.
#pragma once

#include <cstddef>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "storage/base/clock.h"

namespace flotilla::gateway {

// A client's text in double quotes, truncated, with all but printable ASCII escaped.
std::string Escaped(std::string_view text);

// Allows one log line per key and minute, and a bounded number of keys per minute. Any thread.
class LogLimiter {
 public:
  // `clock` outlives the limiter.
  explicit LogLimiter(const Clock& clock) : clock_(clock) {}

  bool Allow(std::string key);

 private:
  const Clock& clock_;
  std::mutex mutex_;
  MonotonicTime window_end_;      // guarded by mutex_
  std::set<std::string> logged_;  // guarded by mutex_
};

}  // namespace flotilla::gateway
