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
  EXPECT_THAT(hints[0].message(), HasSubstr("at feature level 2, and all its nodes support 9"));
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

}  // namespace
}  // namespace flotilla::broker
