// A topic gets another number of replicas: what is decided, and how its partitions follow.
#include "server/metadata/replication.h"

#include "server/metadata/config_schema.h"
#include "server/metadata/moves.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using ::testing::UnorderedElementsAre;

class ReplicationTest : public ::testing::Test {
 protected:
  // Five nodes, and "orders" with one partition on node 1.
  ReplicationTest() {
    scene_.Found({.nodes = 5});
    scene_.Create("orders", {.partitions = 1, .replication_factor = 1});
    scene_.Place("orders", 0, {1});
  }
  Result<Decision> Set(int64_t factor, const std::string& topic = "orders") {
    return scene_.Do(DecideReplicationFactor({.topic = {.name = topic}, .replication_factor = factor}, scene_.image(), scene_.Draw()));
  }
  std::vector<std::string> Follow(const MovePlanOptions& options = {}) {
    ResizePlan plan = PlanResizing(scene_.image(), scene_.Draw(), options);
    for (Record& record : plan.targets) scene_.Replay({std::move(record)});
    return plan.obstacles;
  }
  const Partition& orders() const { return scene_.partition("orders", 0); }
  std::vector<uint64_t> Nodes() const {
    std::vector<uint64_t> nodes;
    for (const ReplicaId& replica : orders().replicas) nodes.push_back(replica.node.value());
    return nodes;
  }

  Scene scene_;
};

TEST_F(ReplicationTest, ATopicGrowsAndShrinks) {
  ASSERT_TRUE(Set(3).ok());
  EXPECT_EQ(scene_.topic("orders").replication_factor, 3u);
  const std::vector<ReplicaId> before = orders().replicas;
  EXPECT_THAT(before, SizeIs(1)) << "its partitions follow";
  EXPECT_THAT(Follow(), IsEmpty());
  EXPECT_THAT(orders().replicas, SizeIs(3));
  EXPECT_EQ(orders().movement->settled, before);
  EXPECT_THAT(PlanResizing(scene_.image(), scene_.Draw(), {}).targets, IsEmpty());
  scene_.SettleAll();
  ASSERT_TRUE(Set(1).ok());
  Follow();
  scene_.SettleAll();
  EXPECT_EQ(orders().replicas, before) << "who should lead stays";
}

TEST_F(ReplicationTest, ARepeatedRequestIsAppliedOnce) {
  ASSERT_TRUE(Set(3).ok());
  const Result<Decision> again = Set(3);
  ASSERT_TRUE(again.ok());
  EXPECT_TRUE(again->outcome.repeated);
  EXPECT_THAT(again->records, IsEmpty());
}

TEST_F(ReplicationTest, InvalidFactorsAreRejected) {
  EXPECT_EQ(ReasonOf(Set(2)), "INVALID_ARGUMENT");
  EXPECT_EQ(ReasonOf(Set(3, "clicks")), "TOPIC_NOT_FOUND");
  scene_.SetAlive(5, false);
  EXPECT_EQ(ReasonOf(Set(5)), "NOT_ENOUGH_NODES");
  EXPECT_THAT(TextOf(Set(5)), HasSubstr("there are 4 of 5"));
  // Fewer need no nodes.
  scene_.Create("clicks", {.partitions = 1, .replication_factor = 3});
  for (const uint64_t node : {1, 2, 3}) scene_.SetAlive(node, false);
  EXPECT_EQ(ReasonOf(Set(1, "clicks")), "OK");
}

TEST_F(ReplicationTest, TheReplicaLimitOfNodesIsEnforced) {
  scene_.LimitReplicas(1000);
  scene_.Create("many", {.partitions = 1000, .replication_factor = 3});
  scene_.Create("more", {.partitions = 1000, .replication_factor = 1});
  const Result<Decision> refused = Set(3, "more");
  EXPECT_EQ(ReasonOf(refused), "LIMIT_EXCEEDED");
  EXPECT_THAT(TextOf(refused), HasSubstr("2000 more than now"));
}

TEST_F(ReplicationTest, ALowerFeatureLevelGetsAnUpgradeHint) {
  Image older = scene_.image();
  older.cluster->feature_level = 2;
  const Result<Decision> refused = DecideReplicationFactor({.topic = {.name = "orders"}, .replication_factor = 3}, older, scene_.Draw());
  EXPECT_EQ(ReasonOf(refused), "UNSUPPORTED");
  EXPECT_THAT(TextOf(refused), HasSubstr("flotilla cluster upgrade"));
}

TEST_F(ReplicationTest, RaisingTheFactorAgainKeepsLeavingReplicas) {
  scene_.Create("clicks", {.partitions = 1, .replication_factor = 3});
  scene_.Place("clicks", 0, {2, 3, 4});
  const std::vector<ReplicaId> before = scene_.partition("clicks", 0).replicas;
  ASSERT_TRUE(Set(1, "clicks").ok());
  Follow();
  EXPECT_THAT(scene_.partition("clicks", 0).replicas, ElementsAre(before[0]));
  EXPECT_THAT(scene_.partition("clicks", 0).movement->leaving, ElementsAre(before[1], before[2]));
  ASSERT_TRUE(Set(3, "clicks").ok());
  Follow();
  EXPECT_EQ(scene_.partition("clicks", 0).replicas, before);
}

TEST_F(ReplicationTest, NewReplicasAreRemovedFirst) {
  ASSERT_TRUE(Set(3).ok());
  Follow();
  ASSERT_TRUE(Set(1).ok());
  Follow();
  EXPECT_THAT(Nodes(), ElementsAre(1));
}

TEST_F(ReplicationTest, ReplicasOnDeadNodesAndInCrowdedRacksAreRemovedFirst) {
  Scene scene;
  scene.Found({.nodes = 5, .racks = {"a", "b", "a", "c", "d"}});
  scene.Create("orders", {.partitions = 1, .replication_factor = 5});
  const Partition& orders = scene.partition("orders", 0);
  scene.SetAlive(4, false);
  const std::vector<NodeId> kept = NodesToKeep(scene.image(), orders, 3);
  EXPECT_THAT(kept, SizeIs(3));
  EXPECT_THAT(kept, ::testing::Not(::testing::Contains(NodeId{4})));
  EXPECT_THAT(kept, ::testing::Contains(NodeId{2}));
  EXPECT_THAT(kept, ::testing::Contains(NodeId{5}));
}

TEST_F(ReplicationTest, AMoveIsSettledFirst) {
  scene_.Move("orders", 0, 1, 2);
  ASSERT_TRUE(Set(3).ok());
  Follow();
  EXPECT_THAT(Nodes(), ElementsAre(2));
  scene_.SettleAll();
  Follow();
  EXPECT_THAT(Nodes(), SizeIs(3));
}

TEST_F(ReplicationTest, OnlyTheFactorCancelsAGrowth) {
  ASSERT_TRUE(Set(3).ok());
  Follow();
  const Result<Decision> refused = DecideMoveCancellation({.topic = {.name = "orders"}, .partition = 0}, scene_.image(), scene_.Draw());
  EXPECT_EQ(ReasonOf(refused), "MOVE_NOT_FOUND");
  EXPECT_THAT(TextOf(refused), HasSubstr("flotilla topic alter orders --replicas 1"));
}

TEST_F(ReplicationTest, SomeAtATime) {
  scene_.Create("many", {.partitions = 40, .replication_factor = 1});
  ASSERT_TRUE(Set(3, "many").ok());
  Follow({.running_max = 5, .running_per_node_max = 100});
  EXPECT_EQ(scene_.image().moving.size(), 5u);
  Follow({.running_max = 5, .running_per_node_max = 100});
  EXPECT_EQ(scene_.image().moving.size(), 5u) << "they are not done";
  int rounds = 0;
  for (; rounds < 100 && !scene_.image().moving.empty(); ++rounds) {
    scene_.SettleAll();
    Follow();
  }
  for (const auto& partition : scene_.topic("many").partitions) EXPECT_THAT(partition->replicas, SizeIs(3));
  EXPECT_GT(rounds, 4);
}

TEST_F(ReplicationTest, ALostNodeIsReplacedWhileAHigherFactorIsPending) {
  ASSERT_TRUE(Set(3).ok());
  Follow();
  const uint64_t lost = orders().NewReplicas().front().node.value();
  scene_.SetAlive(lost, false);
  MovePlanOptions options{.now_ms = scene_.now_ms};
  EXPECT_THAT(PlanMoves(scene_.image(), {}, options).moves, IsEmpty()) << "it may come back";
  options.now_ms += options.abandon_after_ms + 1;
  const MovePlan plan = PlanMoves(scene_.image(), {}, options);
  ASSERT_THAT(plan.moves, SizeIs(1));
  EXPECT_EQ(plan.moves.front().from, NodeId{lost});
}

TEST_F(ReplicationTest, NoNodeForAnotherReplica) {
  ASSERT_TRUE(Set(5).ok());
  scene_.SetAlive(5, false);
  EXPECT_THAT(Follow(), ElementsAre(HasSubstr("orders/0: no other live, active node")));
  scene_.SetAlive(5, true);
  EXPECT_THAT(Follow(), IsEmpty());
  EXPECT_THAT(Nodes(), UnorderedElementsAre(1, 2, 3, 4, 5));
}

// --- system topics

class SystemTopicTest : public ::testing::Test {
 protected:
  SystemTopicTest() {
    scene_.Found({.nodes = 1});
    const CreateTopic request{
        .topic = {.topic_namespace = "", .name = std::string(kCoordinatorsTopic), .id = {}}, .partition_count = 8, .system = true};
    EXPECT_TRUE(scene_.Do(DecideTopicCreation(request, scene_.image(), scene_.Draw())).ok());
  }
  uint32_t factor() const { return scene_.image().FindTopic(kSystemNamespace, kCoordinatorsTopic)->replication_factor; }
  void Grow() {
    std::vector<Record> records = PlanSystemGrowth(scene_.image());
    if (!records.empty()) scene_.Replay(std::move(records));
  }

  Scene scene_;
};

TEST_F(SystemTopicTest, ItGrowsWhenTheClusterDoes) {
  Grow();
  EXPECT_EQ(factor(), 1u);
  EXPECT_EQ(SystemGrowthObstacle(scene_.image()), "") << "one node is what somebody wanted";
  scene_.Join(2);
  Grow();
  EXPECT_EQ(factor(), 1u);
  EXPECT_THAT(SystemGrowthObstacle(scene_.image()), HasSubstr("has 1 replica and should have 3; that takes as many nodes"));
  scene_.Join(3);
  EXPECT_EQ(SystemGrowthObstacle(scene_.image()), "");
  Grow();
  EXPECT_EQ(factor(), 3u);
  Grow();
  EXPECT_EQ(factor(), 3u) << "and no further than the default";
}

TEST_F(SystemTopicTest, ItHasFewerOnlyWhereTopicsHaveFewerByDefault) {
  scene_.Join(2);
  scene_.Join(3);
  Grow();
  const SetReplicationFactor one{.topic = {.topic_namespace = "system", .name = "coordinators", .id = {}}, .replication_factor = 1};
  const Result<Decision> refused = DecideReplicationFactor(one, scene_.image(), scene_.Draw());
  EXPECT_EQ(ReasonOf(refused), "INVALID_ARGUMENT");
  EXPECT_THAT(TextOf(refused), HasSubstr("default_replication_factor=1"));
  ASSERT_TRUE(scene_.Do(DecideConfigChange({.set = {{"default_replication_factor", "1"}}}, scene_.image(), scene_.Draw())).ok());
  ASSERT_TRUE(scene_.Do(DecideReplicationFactor(one, scene_.image(), scene_.Draw())).ok());
  Grow();
  EXPECT_EQ(factor(), 1u);
}

}  // namespace
}  // namespace flotilla::metadata
