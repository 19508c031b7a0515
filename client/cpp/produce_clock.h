// A producer's clock. It excludes time during which the process was suspended (Ctrl-Z, SIGSTOP, a paused machine). Records cannot make
// progress then, so that time does not count against their delivery timeout.
//
//   MonotonicTime now = clock.Now(busy);        // while there is work, at least every kLookEvery
//
// Not thread-safe.
#pragma once

#include "storage/base/clock.h"

namespace flotilla::client {

class ProduceClock {
 public:
  // How often the clock must be read while there is work.
  static constexpr Duration kLookEvery = std::chrono::milliseconds(10);
  // A gap this long between readings, despite work, means that the process was suspended. Shorter gaps occur on a busy machine.
  static constexpr Duration kStandstill = std::chrono::milliseconds(500);

  // `clock` outlives this.
  explicit ProduceClock(const Clock& clock) : clock_(clock), looked_at_(clock.Now()) {}

  // `busy`: there was work since the last reading.
  MonotonicTime Now(bool busy) {
    const MonotonicTime now = clock_.Now();
    if (busy && now - looked_at_ >= kStandstill) stood_still_ += now - looked_at_;
    looked_at_ = now;
    return LastSeen();
  }
  // The last result of Now, for callers that need no more precision.
  MonotonicTime LastSeen() const { return looked_at_ - stood_still_; }
  // Converts a time of this clock to the system's monotonic time, for sleeping.
  MonotonicTime ToSystem(MonotonicTime time) const { return time == MonotonicTime::max() ? time : time + stood_still_; }

 private:
  const Clock& clock_;
  MonotonicTime looked_at_;
  Duration stood_still_{};
};

}  // namespace flotilla::client
