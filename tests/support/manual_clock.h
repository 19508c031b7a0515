#pragma once

#include "storage/base/clock.h"

namespace flotilla {

// It stands still until the test sets it.
class ManualClock final : public Clock {
 public:
  int64_t wall_ms = 1'700'000'000'000;
  MonotonicTime now{std::chrono::hours(1)};
  MonotonicTime Now() const override { return now; }
  int64_t WallMillis() const override { return wall_ms; }
};

}  // namespace flotilla
