#include "server/metadata/healing.h"

#include "server/metadata/deleted_topics.h"
#include "server/metadata/node_changes.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class HealingTest : public ::testing::Test {
 protected:
  void Found(const FoundOptions& options) {
    scene_.Found(options);
    scene_.Create("orders", {.partitions = 1, .replication_factor = 3});
    scene_.Place("orders", 0, {1, 2, 3});
    sizes_[scene_.partition("orders", 0).group] = 1000;
  }
  void Set(const std::string& name, const std::string& value) {
    ASSERT_EQ(ReasonOf(scene_.Do(DecideConfigChange({.set = {{name, value}}}, scene_.image(), scene_.Draw()))), "OK");
  }
  void ComeBackEmpty(uint64_t node, const std::string& name) {
    NodeDescription description = NodeCalled(node);
    description.uuid = UuidOf(100 + node);
    description.name = name;
    ASSERT_EQ(ReasonOf(scene_.Register({.description = description})), "OK");
  }
  ReplacementPlan PlanAfter(int64_t ms, int64_t observed_ms) const {
    const HealingOptions options{
        .now_ms = scene_.now_ms + ms, .observed_ms = observed_ms, .free_bytes = free_bytes_, .restarts = restarts_};
    return PlanReplacement(scene_.image(), sizes_, options);
  }
  // The id of the node that is replaced after this time, or 0.
  uint64_t ReplacedAfter(int64_t ms, int64_t observed_ms = INT64_MAX) const {
    return PlanAfter(ms, observed_ms).next.value_or(NodeId{}).value();
  }
  std::string ReasonAfter(int64_t ms) const {
    std::string reasons;
    for (const PendingReplacement& pending : PlanAfter(ms, ms).pending) reasons += (pending.overdue ? "overdue: " : "") + pending.reason;
    return reasons;
  }
  // Node 3 starts every `period_ms` until `until_ms`, and runs for `uptime_ms` each time.
  void Restart(int64_t period_ms, int64_t uptime_ms, int64_t until_ms) {
    for (int64_t ms = 0; ms <= until_ms; ms += period_ms) {
      for (const int64_t at_ms : {ms, ms + uptime_ms}) restarts_[NodeId{3}].Observe(static_cast<uint64_t>(ms), at_ms, scene_.image());
    }
  }

  static constexpr int64_t kMinute = 60'000;
  static constexpr int64_t kHour = 3'600'000;
  Scene scene_;
  GroupSizes sizes_;
  std::map<NodeId, Restarts> restarts_;
  std::map<NodeId, uint64_t> free_bytes_ = {{NodeId{4}, 2000}, {NodeId{5}, 2000}};
};

TEST_F(HealingTest, NothingHappensByDefault) {
  Found({.nodes = 4});
  scene_.SetAlive(3, false);
  ComeBackEmpty(3, "n3");
  scene_.Join(6);
  EXPECT_EQ(ReplacedAfter(1000 * kHour), 0);
  EXPECT_EQ(ReasonAfter(kHour), "");
  EXPECT_FALSE(scene_.image().balancing);
}

TEST_F(HealingTest, ANodeWithAnEmptyDiskReplacesItsFormerSelfEvenIfAPartitionIsLost) {
  Found({.nodes = 3});
  scene_.Create("scratch", {.partitions = 1, .replication_factor = 1});
  scene_.Place("scratch", 0, {3});
  Set("replace_wiped_nodes", "true");
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(0), 0);
  ComeBackEmpty(3, "n3");
  EXPECT_EQ(ReplacedAfter(0), 3);
  scene_.Replay({ModeChangeOf(NodeId{3}, NodeMode::kDecommissioning, scene_.now_ms)});
  EXPECT_EQ(ReplacedAfter(0), 0);
}

TEST_F(HealingTest, AVolumeThatReturnsDuringItsReplacementReplacesTheEmptyOneInstead) {
  Found({.nodes = 3});
  Set("replace_wiped_nodes", "true");
  scene_.SetAlive(3, false);
  ComeBackEmpty(3, "n3");
  scene_.Replay({ModeChangeOf(NodeId{3}, NodeMode::kDecommissioning, scene_.now_ms)});
  EXPECT_EQ(PlanAfter(0, 0).returned, std::nullopt);
  scene_.SetAlive(4, false);
  scene_.SetAlive(3, true);
  EXPECT_EQ(PlanAfter(0, 0).returned, NodeId{3});
  scene_.Replay({ModeChangeOf(NodeId{3}, NodeMode::kActive, scene_.now_ms)});
  EXPECT_EQ(ReplacedAfter(0), 4);
  scene_.Replay({ModeChangeOf(NodeId{3}, NodeMode::kDecommissioning, scene_.now_ms + kMinute)});
  EXPECT_EQ(PlanAfter(kMinute, kMinute).returned, std::nullopt) << "an operator's decommission stands";
}

TEST_F(HealingTest, AnotherNameAtTheSameAddressReplacesNobody) {
  Found({.nodes = 3});
  Set("replace_wiped_nodes", "true");
  scene_.SetAlive(3, false);
  ComeBackEmpty(3, "other");
  EXPECT_EQ(ReplacedAfter(0), 0);
}

TEST_F(HealingTest, ADeadNodeIsReplacedAfterItsTimeUnderOneController) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", std::to_string(kHour));
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour / 2), 0);
  EXPECT_EQ(ReasonAfter(kHour / 2), "replace_dead_nodes_ms passes in 1800 s");
  EXPECT_EQ(ReplacedAfter(kHour), 3);
  EXPECT_EQ(ReplacedAfter(24 * kHour, /*observed_ms=*/kHour - 1), 0);
}

TEST_F(HealingTest, ADrainedNodeIsNotReplaced) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetMode(3, NodeMode::kDraining);
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("it is drained"));
}

TEST_F(HealingTest, ADeadNodeStaysWithoutAMajorityOrWithoutAnotherNode) {
  Found({.nodes = 5});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(2, false);
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("overdue: partition orders/0: no majority"));
  scene_.SetAlive(2, true);
  EXPECT_EQ(ReplacedAfter(kHour), 3);
  scene_.SetMode(4, NodeMode::kDecommissioning);
  scene_.SetMode(5, NodeMode::kDecommissioning);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("add or start a node"));
}

TEST_F(HealingTest, ADeadNodeStaysUntilItsReplicasAreKnownToFit) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  free_bytes_[NodeId{4}] = 999;
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("disk space for partition orders/0"));
  free_bytes_[NodeId{4}] = 2000;
  sizes_.clear();
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("has not reported its size"));
}

TEST_F(HealingTest, ALostRackIsNotRebuiltInTheOthers) {
  Found({.nodes = 4, .racks = {"a", "b", "c"}});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("orders/0 would be spread over fewer racks"));
  scene_.Join(5, "c");
  EXPECT_EQ(ReplacedAfter(kHour), 3);
}

TEST_F(HealingTest, ADeletedTopicDelaysNoReplacementAndKeepsItsOnlyReplica) {
  Found({.nodes = 4});
  scene_.Create("scratch", {.partitions = 1, .replication_factor = 1});
  scene_.Place("scratch", 0, {3});
  const std::vector<ReplicaId> replicas = scene_.partition("scratch", 0).replicas;
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  EXPECT_THAT(ReasonAfter(kHour), HasSubstr("scratch/0: no majority"));

  scene_.Shelve("scratch");
  ASSERT_EQ(ReplacedAfter(kHour), 3);
  scene_.SetMode(3, NodeMode::kDecommissioning);
  const MovePlan plan = PlanMoves(scene_.image(), sizes_, {});
  ASSERT_EQ(plan.moves.size(), 1);
  EXPECT_EQ(plan.moves[0].group, scene_.partition("orders", 0).group);
  EXPECT_THAT(plan.obstacles, ElementsAre(HasSubstr("flotilla topic delete --deleted")));
  scene_.Move("orders", 0, 3, 4);
  scene_.SettleAll();
  EXPECT_TRUE(RemovalsDue(scene_.image(), {}).empty());

  ASSERT_EQ(ReasonOf(scene_.Do(DecideUndeletion({.topic = {.name = "scratch"}}, scene_.image(), scene_.Draw()))), "OK");
  EXPECT_EQ(scene_.partition("scratch", 0).replicas, replicas);
}

TEST_F(HealingTest, ADeletedTopicOnAllNodesDelaysNoReplacement) {
  Found({.nodes = 5});
  scene_.Create("wide", {.partitions = 1, .replication_factor = 5});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  scene_.Shelve("wide");
  EXPECT_EQ(ReplacedAfter(kHour), 3);
}

TEST_F(HealingTest, ANodeInACrashLoopIsReplacedAtItsFirstRestartAfterTheTimeout) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", std::to_string(kHour));
  Restart(kMinute, /*uptime_ms=*/kMinute - 1, /*until_ms=*/kHour);
  EXPECT_EQ(ReplacedAfter(kHour + 2 * kMinute, kHour + 2 * kMinute), 0);
  EXPECT_EQ(ReasonAfter(kHour), "replace_dead_nodes_ms passes in 60 s");
  restarts_[NodeId{3}].Observe(1, kHour + 2 * kMinute, scene_.image());
  EXPECT_EQ(ReplacedAfter(kHour + 2 * kMinute, kHour + 2 * kMinute), 3);
}

TEST_F(HealingTest, TheBackoffOfACrashLoopCountsAsDead) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", std::to_string(kHour));
  Restart(10 * kMinute, /*uptime_ms=*/1000, /*until_ms=*/kHour);
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kMinute, /*observed_ms=*/69 * kMinute), 0);
  EXPECT_EQ(ReplacedAfter(kMinute, /*observed_ms=*/70 * kMinute), 3);
}

TEST_F(HealingTest, ANodeThatStaysUpForFiveMinutesIsInNoCrashLoop) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", std::to_string(kHour));
  Restart(6 * kMinute, /*uptime_ms=*/5 * kMinute, /*until_ms=*/10 * kHour);
  EXPECT_EQ(ReplacedAfter(10 * kHour), 0);
  EXPECT_EQ(ReasonAfter(10 * kHour), "");
}

TEST_F(HealingTest, TwoRestartsAreNoCrashLoop) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", "1000");
  Restart(kMinute, /*uptime_ms=*/1, /*until_ms=*/2 * kMinute);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
}

TEST_F(HealingTest, BalancingStartsForANewMachineOnly) {
  Found({.nodes = 3});
  Set("balance_on_join", "true");
  scene_.SetAlive(3, false);
  ComeBackEmpty(3, "n3");
  EXPECT_FALSE(scene_.image().balancing);
  scene_.Join(5);
  EXPECT_TRUE(scene_.image().balancing);
  scene_.Join(6);
  EXPECT_TRUE(scene_.image().balancing);
}

}  // namespace
}  // namespace flotilla::metadata
