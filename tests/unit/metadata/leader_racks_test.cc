#include "server/metadata/leader_racks.h"

#include <set>

#include "server/metadata/balance.h"
#include "server/metadata/config_schema.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// Ten nodes in five racks, so a partition has no replica in two of them. Nodes 2 and 7 are in rack b.
class LeaderRacksTest : public ::testing::Test {
 protected:
  LeaderRacksTest() { scene_.Found({.nodes = 10, .racks = {"a", "b", "c", "d", "e"}}); }

  void Set(const std::string& racks) {
    const ChangeConfig change{.topic = TopicSelector{.name = "orders"}, .set = {{"leader_racks", racks}}};
    ASSERT_EQ(ReasonOf(scene_.Do(DecideConfigChange(change, scene_.image(), scene_.Draw()))), "OK");
  }
  // As the controller, until nothing is left to do.
  void Reconcile() {
    for (int round = 0; round < 100; ++round, scene_.SettleAll()) {
      MovePlan plan = PlanMoves(scene_.image(), {}, {});
      for (const PlannedMove& move : plan.moves) {
        const Partition& partition = *scene_.image().FindPartition(move.group);
        scene_.Replay({RetargetOf(scene_.image(), partition, NodesWith(partition, move.from, move.to), move.cause, scene_.now_ms)});
      }
      if (plan.leaders.empty()) plan.leaders = PlanLeaderRacks(scene_.image());
      for (const PlannedLeader& change : plan.leaders) {
        Record record;
        record.mutable_leader_preference_changed()->set_group_id(change.group.value());
        record.mutable_leader_preference_changed()->set_node_id(change.preferred.value());
        scene_.Replay({record});
      }
      if (plan.moves.empty() && plan.leaders.empty()) return;
    }
    FAIL() << "the plans do not end";
  }
  void Balance() {
    ASSERT_EQ(ReasonOf(scene_.Do(DecideBalanceStart({}, scene_.image(), scene_.Draw()))), "OK");
    Reconcile();
  }
  std::set<uint64_t> Leaders() const {
    std::set<uint64_t> nodes;
    for (const Shared<Partition>& partition : scene_.topic("orders").partitions) nodes.insert(partition->preferred_leader.value());
    return nodes;
  }
  void ExpectOneReplicaPerRack() const {
    for (const Shared<Partition>& partition : scene_.topic("orders").partitions) {
      std::set<std::string> racks;
      for (const ReplicaId& replica : partition->replicas) racks.insert(scene_.image().FindNode(replica.node)->description.rack);
      EXPECT_THAT(racks, SizeIs(3)) << Told(*partition);
    }
  }

  Scene scene_;
};

TEST_F(LeaderRacksTest, ANewTopicIsLedInItsRacksAndStaysThereThroughABalance) {
  scene_.Create("orders", {.partitions = 20, .configs = {{"leader_racks", "b"}}});
  EXPECT_THAT(Leaders(), ElementsAre(2, 7));
  Balance();
  EXPECT_THAT(Leaders(), ElementsAre(2, 7));
  ExpectOneReplicaPerRack();
}

TEST_F(LeaderRacksTest, HealthNamesThePartitionsWithoutAReplicaThereUntilABalanceMovesOne) {
  scene_.Create("orders", {.partitions = 20});
  Set("b");
  Reconcile();
  EXPECT_THAT(LeaderRacksProblem(scene_.image()), HasSubstr("run flotilla cluster balance --apply"));
  Balance();
  EXPECT_THAT(LeaderRacksProblem(scene_.image()), IsEmpty());
  EXPECT_THAT(Leaders(), ElementsAre(2, 7));
  ExpectOneReplicaPerRack();
}

TEST_F(LeaderRacksTest, ADecommissionKeepsTheLeadersInTheRack) {
  scene_.Create("orders", {.partitions = 20, .configs = {{"leader_racks", "b"}}});
  scene_.SetMode(2, NodeMode::kDecommissioning);
  Reconcile();
  EXPECT_THAT(Leaders(), ElementsAre(7));
  ExpectOneReplicaPerRack();
}

TEST_F(LeaderRacksTest, ARackWithoutNodesIsReported) {
  scene_.Create("orders", {.partitions = 1, .configs = {{"leader_racks", "B"}}});
  EXPECT_THAT(LeaderRacksProblem(scene_.image()), HasSubstr("no live node is in the leader_racks of orders/0"));
}

TEST_F(LeaderRacksTest, TheValueIsAListOfRacks) {
  for (const char* value : {"", "a", "eu-west-1a,eu-west-1b"}) EXPECT_TRUE(CheckConfig(ConfigScope::kTopic, "leader_racks", value).ok());
  for (const char* value : {"a, b", "a,", "a;b"}) {
    EXPECT_THAT(std::string(CheckConfig(ConfigScope::kTopic, "leader_racks", value).message()), HasSubstr("separated by commas"));
  }
}

}  // namespace
}  // namespace flotilla::metadata
