// The simulator itself: the same seed is the same run, in this process and in another one.
#include "tests/sim/simulation.h"

#include <glog/logging.h>
#include <gmock/gmock.h>

#include <sstream>
#include <string>

#include "tests/sim/another_process.h"

namespace flotilla::sim {
namespace {

// Failures of disks are what the runs are made of.
const int kQuiet = FLAGS_minloglevel = google::GLOG_FATAL;

TEST(SimulationTest, TheSameSeedIsTheSameRun) {
  for (uint64_t seed : {3, 4, 5}) {
    const RunResult first = RunSeed(seed, {});
    const RunResult second = RunSeed(seed, {});
    EXPECT_EQ(first.trace_hash, second.trace_hash) << "seed " << seed;
    EXPECT_EQ(first.events, second.events) << "seed " << seed;
    EXPECT_EQ(first.coverage.Encode(), second.coverage.Encode()) << "seed " << seed;
    EXPECT_EQ(first.trace_hash, HashInAnotherProcess([&] { return RunSeed(seed, {}).trace_hash; })) << "seed " << seed;
  }
}

TEST(SimulationTest, WritingTheTraceChangesNothing) {
  std::ostringstream text;
  const RunResult traced = RunSeed(3, {.mode = Trace::Mode::kPrintAll, .out = &text});
  EXPECT_EQ(traced.trace_hash, RunSeed(3, {}).trace_hash);
  EXPECT_THAT(text.str(), ::testing::HasSubstr("the cluster heals"));
}

TEST(SimulationTest, TheSameSeedWritesTheSameTrace) {
  std::ostringstream first;
  std::ostringstream second;
  (void)RunSeed(4, {.mode = Trace::Mode::kPrintAll, .out = &first});
  (void)RunSeed(4, {.mode = Trace::Mode::kPrintAll, .out = &second});
  EXPECT_TRUE(first.str() == second.str());
}

// The end of this run finds everything applied everywhere while the last acknowledgement of a follower is on its way.
TEST(SimulationTest, AGroupIsNotIdleBeforeItsLeaderHasHeardOfTheLastEntry) {
  const RunResult run = RunSeed(521717, {});
  EXPECT_TRUE(run.ok()) << run.failure;
}

TEST(SimulationTest, AnotherSeedIsAnotherRun) { EXPECT_NE(RunSeed(3, {}).trace_hash, RunSeed(4, {}).trace_hash); }

}  // namespace
}  // namespace flotilla::sim
