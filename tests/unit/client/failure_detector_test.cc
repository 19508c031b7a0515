#include "client/cpp/failure_detector.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace flotilla::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Three nodes, with a call that waits at "a".
class FailureDetectorTest : public ::testing::Test {
 protected:
  struct Node {
    NodeState answer = NodeState::kLive;
    Duration delay = {};  // of a probe
    Duration second_delay = {};
    bool frozen = false;
    bool waiting = false;
    bool sends = false;

    std::vector<FailureDetector::ProbeResult> in_flight = {};
    int probes = 0;
    int second_probes = 0;
    int abandoned = 0;
    bool abandoned_all = false;
    NodeState state = NodeState::kLive;
  };

  FailureDetectorTest() {
    a_.waiting = true;
    Run(seconds(2));
  }

  void Run(Duration time) {
    for (const MonotonicTime end = now_ + time; now_ < end;) Tick();
  }
  // Nothing: not within ten seconds.
  std::optional<Duration> TimeUntilAbandoned() {
    const MonotonicTime start = now_;
    for (const int before = a_.abandoned; now_ < start + seconds(10);) {
      Tick();
      if (a_.abandoned > before) return now_ - start;
    }
    return std::nullopt;
  }

  void Tick() {
    now_ += milliseconds(100);
    std::map<std::string, FailureDetector::Observation> observations;
    for (auto& [address, node] : nodes_) observations[address] = Observe(node);
    for (const auto& [address, decision] : detector_.Tick(now_, observations, /*probe_all=*/false)) {
      Node& node = nodes_.at(address);
      if (decision.probe) node.in_flight.push_back({.sent_at = now_});
      if (decision.second_probe) node.in_flight.push_back({.sent_at = now_, .second = true});
      node.probes += decision.probe ? 1 : 0;
      node.second_probes += decision.second_probe ? 1 : 0;
      node.abandoned += decision.abandon_repeatable ? 1 : 0;
      node.abandoned_all = node.abandoned_all || decision.abandon_all;
      node.state = decision.state;
    }
  }

  FailureDetector::Observation Observe(Node& node) const {
    FailureDetector::Observation observation{.waiting = node.waiting, .heard = node.sends};
    std::erase_if(node.in_flight, [&](const FailureDetector::ProbeResult& probe) {
      if (node.frozen || now_ < probe.sent_at + (probe.second ? node.second_delay : node.delay)) return false;
      observation.probes.push_back({.sent_at = probe.sent_at, .second = probe.second, .state = node.answer});
      return true;
    });
    return observation;
  }

  FailureDetector detector_;
  MonotonicTime now_ = MonotonicTime() + std::chrono::hours(1);
  std::map<std::string, Node> nodes_;
  Node& a_ = nodes_["a"];
  Node& b_ = nodes_["b"];
  Node& c_ = nodes_["c"];
};

TEST_F(FailureDetectorTest, OnlyANodeAtWhichCallsWaitIsProbed) {
  EXPECT_EQ(a_.probes, 5);
  EXPECT_EQ(a_.second_probes + b_.probes + c_.probes, 0);
  a_.waiting = false;
  Run(seconds(10));
  EXPECT_EQ(a_.probes, 5);
}

TEST_F(FailureDetectorTest, AFrozenNodeIsLeftWithinOneAndAHalfSecondsAndUsedAgainWhenItAnswers) {
  for (int phase = 0; phase < 5; ++phase) {
    a_.frozen = true;
    const Duration took = TimeUntilAbandoned().value_or(Duration::max());
    EXPECT_GE(took, milliseconds(900));
    EXPECT_LE(took, milliseconds(1500));
    EXPECT_EQ(a_.state, NodeState::kDown);
    a_.frozen = false;
    Run(seconds(2) + phase * milliseconds(100));
    EXPECT_EQ(a_.state, NodeState::kLive);
  }
  EXPECT_FALSE(a_.abandoned_all);
}

TEST_F(FailureDetectorTest, CallsThatMayNotBeRepeatedWaitForFiveSeconds) {
  a_.frozen = true;
  Run(milliseconds(4800));
  EXPECT_FALSE(a_.abandoned_all);
  Run(milliseconds(700));
  EXPECT_TRUE(a_.abandoned_all);
}

TEST_F(FailureDetectorTest, NoNodeIsLeftUntilAnotherOneAnswers) {
  a_.frozen = b_.frozen = c_.frozen = true;
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
  c_.frozen = false;
  EXPECT_LE(TimeUntilAbandoned().value_or(Duration::max()), milliseconds(200));
}

TEST_F(FailureDetectorTest, AClientThatWasPausedLeavesNoNode) {
  a_.frozen = true;
  while (a_.in_flight.empty()) Tick();
  now_ += seconds(60);
  Tick();  // before the response is read
  a_.frozen = false;
  Run(seconds(5));
  EXPECT_EQ(a_.abandoned, 0);
}

TEST_F(FailureDetectorTest, ASlowNodeIsKept) {
  a_.delay = a_.second_delay = milliseconds(800);
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
}

TEST_F(FailureDetectorTest, ANodeIsKeptWhileItsProbeIsQueuedBehindRecords) {
  a_.delay = seconds(20);
  a_.second_delay = milliseconds(400);
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
}

TEST_F(FailureDetectorTest, ANodeIsKeptWhileItSendsAnything) {
  a_.frozen = a_.sends = true;
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
}

TEST_F(FailureDetectorTest, AnIsolatedNodeIsLeftOnceForOneThatIsNot) {
  a_.answer = b_.answer = c_.answer = NodeState::kIsolated;
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
  b_.answer = NodeState::kLive;
  EXPECT_LE(TimeUntilAbandoned().value_or(Duration::max()), milliseconds(500));
  EXPECT_EQ(a_.state, NodeState::kIsolated);
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
}

TEST_F(FailureDetectorTest, CallsThatMayNotBeRepeatedLeaveAnIsolatedNodeLaterAndOnce) {
  a_.answer = NodeState::kIsolated;
  Run(seconds(3));
  EXPECT_EQ(a_.abandoned, 1);
  EXPECT_FALSE(a_.abandoned_all);
  Run(seconds(2));
  EXPECT_TRUE(a_.abandoned_all);
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
}

TEST_F(FailureDetectorTest, AnIsolatedNodeIsLeftAgainWhenAnotherOneIsBack) {
  a_.answer = NodeState::kIsolated;
  ASSERT_NE(TimeUntilAbandoned(), std::nullopt);
  b_.answer = c_.answer = NodeState::kDown;
  EXPECT_EQ(TimeUntilAbandoned(), std::nullopt);
  b_.answer = NodeState::kLive;
  EXPECT_NE(TimeUntilAbandoned(), std::nullopt);
}

}  // namespace
}  // namespace flotilla::client
