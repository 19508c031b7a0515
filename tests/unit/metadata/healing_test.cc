#include "server/metadata/healing.h"

#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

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
  // The id of the node that is replaced after this time, or 0.
  uint64_t ReplacedAfter(int64_t ms, int64_t observed_ms = INT64_MAX) const {
    const HealingOptions options{.now_ms = scene_.now_ms + ms, .observed_ms = observed_ms, .free_bytes = free_bytes_};
    return PlanReplacement(scene_.image(), sizes_, options).value_or(NodeId{}).value();
  }

  static constexpr int64_t kHour = 3'600'000;
  Scene scene_;
  GroupSizes sizes_;
  std::map<NodeId, uint64_t> free_bytes_ = {{NodeId{4}, 2000}, {NodeId{5}, 2000}};
};

TEST_F(HealingTest, NothingHappensByDefault) {
  Found({.nodes = 4});
  scene_.SetAlive(3, false);
  ComeBackEmpty(3, "n3");
  scene_.Join(6);
  EXPECT_EQ(ReplacedAfter(1000 * kHour), 0);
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
  EXPECT_EQ(ReplacedAfter(kHour), 3);
  EXPECT_EQ(ReplacedAfter(24 * kHour, /*observed_ms=*/kHour - 1), 0);
}

TEST_F(HealingTest, ADrainedNodeIsNotReplaced) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetMode(3, NodeMode::kDraining);
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
}

TEST_F(HealingTest, ADeadNodeStaysWithoutAMajorityOrWithoutAnotherNode) {
  Found({.nodes = 5});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(2, false);
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  scene_.SetAlive(2, true);
  EXPECT_EQ(ReplacedAfter(kHour), 3);
  scene_.SetMode(4, NodeMode::kDecommissioning);
  scene_.SetMode(5, NodeMode::kDecommissioning);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
}

TEST_F(HealingTest, ADeadNodeStaysUntilItsReplicasAreKnownToFit) {
  Found({.nodes = 4});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  free_bytes_[NodeId{4}] = 999;
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  free_bytes_[NodeId{4}] = 2000;
  sizes_.clear();
  EXPECT_EQ(ReplacedAfter(kHour), 0);
}

TEST_F(HealingTest, ALostRackIsNotRebuiltInTheOthers) {
  Found({.nodes = 4, .racks = {"a", "b", "c"}});
  Set("replace_dead_nodes_ms", "1000");
  scene_.SetAlive(3, false);
  EXPECT_EQ(ReplacedAfter(kHour), 0);
  scene_.Join(5, "c");
  EXPECT_EQ(ReplacedAfter(kHour), 3);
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
