// A partition of a system topic has lost every replica and is reset.
#include "server/metadata/partition_reset.h"

#include "server/metadata/image_codec.h"
#include "server/metadata/partition_plan.h"
#include "server/metadata/replication.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class PartitionResetTest : public ::testing::Test {
 protected:
  PartitionResetTest() {
    scene_.Found({.nodes = 3});
    const CreateTopic request{.topic = {.topic_namespace = "", .name = "coordinators", .id = {}}, .partition_count = 8, .system = true};
    EXPECT_TRUE(scene_.Do(DecideTopicCreation(request, scene_.image(), scene_.Draw())).ok());
  }
  const Partition& partition() const { return *scene_.image().FindTopic(kSystemNamespace, kCoordinatorsTopic)->partitions[3]; }
  Result<Decision> Begin(std::vector<ReplicaId> sound = {}, RequestTag tag = {}) {
    return scene_.Do(DecidePartitionReset({.topic = {.topic_namespace = "system", .name = "coordinators", .id = {}},
                                           .partition = 3,
                                           .sound = std::move(sound),
                                           .tag = std::move(tag)},
                                          scene_.image(), scene_.Draw()));
  }

  Scene scene_;
};

TEST_F(PartitionResetTest, AResetCreatesANewRaftGroup) {
  const GroupId before = partition().group;
  const GroupId next = scene_.image().next_group;
  ASSERT_TRUE(Begin().ok());
  EXPECT_EQ(partition().group, next);
  EXPECT_THAT(partition().replicas, SizeIs(3));
  EXPECT_EQ(partition().placement_epoch, 0u);
  EXPECT_EQ(scene_.image().FindPartition(before), nullptr);
  EXPECT_EQ(scene_.image().FindPartition(next), &partition());
  const Shared<Image> copy = *DecodeImage(EncodeImage(scene_.image()), kSupportedFeatures);
  EXPECT_EQ(ImageChecksum(*copy), ImageChecksum(scene_.image()));
}

// Also where the new replica has the name of the old one.
TEST_F(PartitionResetTest, NodesDeleteWhatTheyHaveOfTheOldGroupAndMakeTheNewOne) {
  const Shared<Image> before = scene_.shared();
  const GroupId old = partition().group;
  ASSERT_TRUE(Begin().ok());
  const NodeId node = partition().replicas.front().node;
  const std::vector<PartitionAction> actions = PlanChange(*before, scene_.image(), node);
  ASSERT_THAT(actions, SizeIs(2));
  EXPECT_EQ(std::get<DestroyReplica>(actions[0]).group, old);
  EXPECT_EQ(std::get<CreateReplica>(actions[1]).group.group, partition().group);
  EXPECT_TRUE(IsGone(scene_.image(), old, {node, 0}));
}

TEST_F(PartitionResetTest, AHealthyReplicaPreventsTheReset) {
  const GroupId before = partition().group;
  EXPECT_EQ(ReasonOf(Begin({partition().replicas.front()})), "REPLICA_EXISTS");
  scene_.Create("orders");
  const Result<Decision> refused = DecidePartitionReset({.topic = {.name = "orders"}, .partition = 0}, scene_.image(), scene_.Draw());
  EXPECT_EQ(ReasonOf(refused), "INVALID_ARGUMENT");
  EXPECT_THAT(TextOf(refused), HasSubstr("then delete and recreate it"));
  Image older = scene_.image();
  older.cluster->feature_level = 2;
  const ResetPartition request{.topic = {.topic_namespace = "system", .name = "coordinators", .id = {}}, .partition = 3};
  EXPECT_EQ(ReasonOf(DecidePartitionReset(request, older, scene_.Draw())), "UNSUPPORTED");
  EXPECT_EQ(partition().group, before);
}

TEST_F(PartitionResetTest, DeletingARecoverableTopicIsNotAdvised) {
  scene_.Create("orders");
  const ResetPartition request{.topic = {.name = "orders"}, .partition = 0, .sound = {scene_.partition("orders", 0).replicas.front()}};
  const Result<Decision> refused = DecidePartitionReset(request, scene_.image(), scene_.Draw());
  EXPECT_EQ(ReasonOf(refused), "INVALID_ARGUMENT");
  EXPECT_THAT(TextOf(refused), HasSubstr("has a healthy replica, so leave out --begin-anew"));
}

TEST_F(PartitionResetTest, ARetriedRequestIsDeduplicated) {
  ASSERT_TRUE(Begin({}, {.request_id = "r"}).ok());
  const GroupId group = partition().group;
  ASSERT_TRUE(Begin({partition().replicas.front()}, {.request_id = "r"}).ok());
  EXPECT_EQ(partition().group, group);
}

TEST_F(PartitionResetTest, WithFewLiveNodesItStartsWithOneReplicaAndGrows) {
  scene_.SetAlive(2, false);
  ASSERT_TRUE(Begin().ok());
  EXPECT_THAT(partition().replicas, SizeIs(1));
  scene_.SetAlive(2, true);
  for (Record& record : PlanResizing(scene_.image(), scene_.Draw(), {}).targets) scene_.Replay({std::move(record)});
  EXPECT_THAT(partition().replicas, SizeIs(3));
}

}  // namespace
}  // namespace flotilla::metadata
