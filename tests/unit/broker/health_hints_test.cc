#include "server/broker/calls/health_hints.h"

#include "server/metadata/replication.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class HealthHintsTest : public ::testing::Test {
 protected:
  HealthHintsTest() { scene_.Found({.nodes = 3}); }
  metadata::Scene scene_;
};

TEST_F(HealthHintsTest, ANewClusterHasNothingLeftToDo) { EXPECT_THAT(HealthHints(scene_.image()), IsEmpty()); }

TEST_F(HealthHintsTest, AnUnfinishedUpgradeIsReportedWithSeverityOk) {
  metadata::Image image = scene_.image();
  image.cluster->feature_level = 2;
  const std::vector<v1::HealthProblem> hints = HealthHints(image);
  ASSERT_THAT(hints, SizeIs(1));
  EXPECT_EQ(hints[0].kind(), "FEATURE_LEVEL");
  EXPECT_EQ(hints[0].severity(), v1::HEALTH_STATUS_OK);
  EXPECT_THAT(hints[0].message(), HasSubstr("at feature level 2, and all its nodes support 10"));
  EXPECT_THAT(hints[0].message(), HasSubstr("flotilla cluster upgrade"));
}

TEST_F(HealthHintsTest, AnOlderNodeLimitsTheFeatureLevel) {
  metadata::Image image = scene_.image();
  image.cluster->feature_level = 2;
  metadata::Node older = *image.FindNode(NodeId{2});
  older.description.features.max = 2;
  image.nodes = image.nodes.With(NodeId{2}, std::make_shared<const metadata::Node>(older));
  EXPECT_THAT(HealthHints(image), IsEmpty());
}

TEST_F(HealthHintsTest, ATopicThatCannotGetItsReplicas) {
  scene_.Create("orders", {.partitions = 2, .replication_factor = 1});
  ASSERT_TRUE(
      scene_.Do(metadata::DecideReplicationFactor({.topic = {.name = "orders"}, .replication_factor = 3}, scene_.image(), scene_.Draw()))
          .ok());
  EXPECT_THAT(HealthHints(scene_.image()), IsEmpty()) << "it is about to";
  const metadata::Topic& orders = scene_.topic("orders");
  for (uint64_t node = 1; node <= 3; ++node) {
    const bool needed = orders.partitions[0]->WantedOn(NodeId{node}).valid() || orders.partitions[1]->WantedOn(NodeId{node}).valid();
    if (!needed) scene_.SetAlive(node, false);
  }
  const std::vector<v1::HealthProblem> hints = HealthHints(scene_.image());
  ASSERT_THAT(hints, SizeIs(1));
  EXPECT_EQ(hints[0].severity(), v1::HEALTH_STATUS_WARNING);
  EXPECT_THAT(hints[0].message(), HasSubstr("orders/0"));
}

// The cluster has a node in each of `racks`. The first three are the metadata's voters. The partition orders/0 is on `replicas`.
std::string RackRiskOf(const std::vector<std::string>& racks, const std::vector<uint64_t>& replicas = {1, 2, 3}) {
  metadata::Scene scene;
  scene.Found({.nodes = racks.size(), .racks = racks});
  scene.Create("orders", {.partitions = 1, .replication_factor = std::ssize(replicas)});
  scene.Place("orders", 0, replicas);
  return RackRisk(scene.image(), {{NodeId{1}, 0}, {NodeId{2}, 0}, {NodeId{3}, 0}});
}

TEST(RackRiskTest, TwoOfThreeNodesInOneRackAreReported) {
  EXPECT_THAT(RackRiskOf({"a", "a", "b"}), HasSubstr("the metadata (rack a), orders/0 (rack a); spread the nodes"));
}

TEST(RackRiskTest, ANodeWithoutARackMayBeInAny) { EXPECT_THAT(RackRiskOf({"a", "b", ""}), HasSubstr("set node.rack on node 3")); }

TEST(RackRiskTest, OneRackOrNoneIsNotReported) {
  EXPECT_EQ(RackRiskOf({"", "", ""}), "");
  EXPECT_EQ(RackRiskOf({"a", "a", "a"}), "");
  EXPECT_EQ(RackRiskOf({"a", "", ""}), "");
}

TEST(RackRiskTest, AmongThreeRacksOnlyAMisplacedPartitionIsReported) {
  EXPECT_EQ(RackRiskOf({"a", "b", "c", "b"}), "");
  EXPECT_EQ(RackRiskOf({"a", "b", "c", "b"}, {4}), "");
  EXPECT_EQ(RackRiskOf({"a", "b", "c", "a", "b"}, {1, 2, 3, 4, 5}), "");
  EXPECT_THAT(RackRiskOf({"a", "b", "c", "b"}, {1, 2, 4}), HasSubstr("the majority of orders/0 (rack b);"));
}

}  // namespace
}  // namespace flotilla::broker
