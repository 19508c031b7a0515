#include "server/broker/cluster/cluster_clock.h"

#include <gtest/gtest.h>

#include <limits>

namespace flotilla::broker {
namespace {

using Kind = ClockVerdict::Kind;

constexpr int64_t kYearMillis = int64_t{365} * 24 * 60 * 60 * 1000;
constexpr int64_t kInDoubt = std::numeric_limits<int64_t>::max();

TEST(JudgeClocksTest, TheMajorityIsRight) {
  EXPECT_EQ(CompareClocks({}, 1), (ClockVerdict{Kind::kAgreed, 0}));
  EXPECT_EQ(CompareClocks({300, kYearMillis}, 3), (ClockVerdict{Kind::kAgreed, 0}));
  EXPECT_EQ(CompareClocks({-kYearMillis, -kYearMillis + 200}, 3).kind, Kind::kAgreed);
  EXPECT_LT(CompareClocks({-kYearMillis, -kYearMillis + 200}, 3).ahead_ms, -kYearMillis + 1000);
  EXPECT_EQ(CompareClocks({3'600'000, -3'600'000}, 3).kind, Kind::kDisputed);
  EXPECT_EQ(CompareClocks({5000}, 2).kind, Kind::kDisputed);
  EXPECT_EQ(CompareClocks({}, 3).kind, Kind::kNotKnown);
  EXPECT_EQ(CompareClocks({5000}, 3).kind, Kind::kNotKnown) << "the third one decides";
}

class MachineClock final : public Clock {
 public:
  MonotonicTime now{std::chrono::hours(1)};
  int64_t wall_ms = 1'700'000'000'000;
  MonotonicTime Now() const override { return now; }
  int64_t WallMillis() const override { return wall_ms; }
  void Pass(int64_t ms) {
    now += std::chrono::milliseconds(ms);
    wall_ms += ms;
  }
};

class ClusterClockTest : public testing::Test {
 protected:
  // Nodes 2 and 3 show the right time.
  void AskOthers() {
    for (uint64_t node : {2, 3}) clock_.AddSample(NodeId{node}, right_ms_, {});
    clock_.Judge(3);
  }
  void Pass(int64_t ms) {
    machine_.Pass(ms);
    right_ms_ += ms;
  }

  MachineClock machine_;
  int64_t right_ms_ = machine_.wall_ms;
  ClusterClock clock_{machine_};
};

TEST_F(ClusterClockTest, AMachineThatIsAYearBehindShowsTheTimeOfTheOthers) {
  machine_.wall_ms -= kYearMillis;
  EXPECT_EQ(clock_.DoubtfulUntilMs(), kInDoubt) << "nobody was asked yet";
  AskOthers();
  EXPECT_EQ(clock_.WallMillis(), right_ms_);
  EXPECT_EQ(clock_.DoubtfulUntilMs(), machine_.wall_ms) << "it may have appended something before it asked";
  // It is set right: nothing is to be seen of that.
  Pass(100);
  machine_.wall_ms = right_ms_;
  EXPECT_EQ(clock_.WallMillis(), right_ms_);
  AskOthers();
  EXPECT_EQ(clock_.WallMillis(), right_ms_);
}

TEST_F(ClusterClockTest, AClockThatIsSetWrongWhileTheProcessRunsChangesNothing) {
  AskOthers();
  Pass(100);
  machine_.wall_ms += kYearMillis;
  EXPECT_EQ(clock_.WallMillis(), right_ms_);
  AskOthers();
  Pass(100);
  EXPECT_EQ(clock_.WallMillis(), right_ms_);
  EXPECT_EQ(clock_.DoubtfulUntilMs(), kNoTimestamp);
}

// Which of the two was right? Retention does not trust the earlier append times.
TEST_F(ClusterClockTest, ASingleNodeFollowsItsMachineAndDoubtsEarlierTimes) {
  clock_.Judge(1);
  const int64_t before_ms = clock_.WallMillis();
  machine_.wall_ms += kYearMillis;
  clock_.Judge(1);
  EXPECT_EQ(clock_.WallMillis(), before_ms + kYearMillis);
  EXPECT_EQ(clock_.DoubtfulUntilMs(), before_ms);
}

TEST_F(ClusterClockTest, WithoutAgreementTheLocalTimeIsUsedAndDoubted) {
  clock_.AddSample(NodeId{2}, right_ms_ + 3'600'000, {});
  clock_.AddSample(NodeId{3}, right_ms_ - 3'600'000, {});
  clock_.Judge(3);
  EXPECT_EQ(clock_.WallMillis(), machine_.wall_ms);
  EXPECT_EQ(clock_.DoubtfulUntilMs(), kInDoubt);
  AskOthers();
  EXPECT_EQ(clock_.DoubtfulUntilMs(), machine_.wall_ms) << "what was appended meanwhile may be wrong";
}

}  // namespace
}  // namespace flotilla::broker
