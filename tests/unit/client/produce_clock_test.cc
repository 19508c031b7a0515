#include "client/cpp/produce_clock.h"

#include <gtest/gtest.h>

namespace flotilla::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;

class JumpingClock final : public Clock {
 public:
  MonotonicTime now{std::chrono::hours(1)};
  MonotonicTime Now() const override { return now; }
  int64_t WallMillis() const override { return 0; }
};

class ProduceClockTest : public ::testing::Test {
 protected:
  // How much of our time has passed since the last reading.
  Duration After(Duration passed, bool busy) {
    system.now += passed;
    const MonotonicTime before = clock.LastSeen();
    return clock.Now(busy) - before;
  }

  JumpingClock system;
  ProduceClock clock{system};
};

TEST_F(ProduceClockTest, ASuspendedProcessHasNoTimeWhileItHasWork) {
  EXPECT_EQ(After(milliseconds(10), true), milliseconds(10));
  EXPECT_EQ(After(minutes(1), true), Duration{});
  EXPECT_EQ(After(milliseconds(10), true), milliseconds(10));
}

TEST_F(ProduceClockTest, IdleTimeIsNotTakenForASuspension) { EXPECT_EQ(After(minutes(1), false), minutes(1)); }

TEST_F(ProduceClockTest, SleepEndsByTheSystemsTime) {
  After(minutes(1), true);
  const MonotonicTime soon = clock.LastSeen() + milliseconds(10);
  EXPECT_EQ(clock.ToSystem(soon), system.now + milliseconds(10));
  EXPECT_EQ(clock.ToSystem(MonotonicTime::max()), MonotonicTime::max());
}

}  // namespace
}  // namespace flotilla::client
