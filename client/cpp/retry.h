// The retry policy of the library, the CLI and the gateway: whether a call is retried, and after which pause. Pure.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include "client/cpp/error.h"
#include "storage/base/clock.h"

namespace flotilla::client {

// An idempotent call moves on to another node after this time, even if its node has not failed.
inline constexpr Duration kAttemptTimeoutDefault = std::chrono::seconds(10);

// Whether a retry may succeed, on another broker or a little later.
bool WorthAnotherAttempt(const Error& error, bool idempotent);

class Backoff {
 public:
  // Doubles with each failure, and is at least what the broker asks for.
  Duration After(const Error& error) { return std::max(std::exchange(next_, std::min(2 * next_, kMax)), error.retry_after()); }

  // The same for a call with `left` until its deadline. Nothing: the call ends with `error`, which may be OK.
  std::optional<Duration> BeforeRetry(const Error& error, bool idempotent, Duration left) {
    if (error.ok() || !WorthAnotherAttempt(error, idempotent)) return std::nullopt;
    const Duration pause = After(error);
    return pause < left ? std::optional(pause) : std::nullopt;
  }

 private:
  static constexpr Duration kMax = std::chrono::milliseconds(500);
  Duration next_ = std::chrono::milliseconds(20);
};

}  // namespace flotilla::client
