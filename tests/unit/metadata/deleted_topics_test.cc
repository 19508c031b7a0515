// Soft-deleted topics: hidden, undeleted, and finally purged.
#include "server/metadata/deleted_topics.h"

#include "server/metadata/config_schema.h"
#include "server/metadata/partition_plan.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr int64_t kDayMillis = int64_t{24} * 60 * 60 * 1000;

class DeletedTopicsTest : public testing::Test {
 protected:
  DeletedTopicsTest() {
    scene_.Found({});
    scene_.Create("orders", {.partitions = 2, .configs = {{"timestamp_type", "append"}}});
    id_ = scene_.topic("orders").id;
  }
  Result<Decision> Undelete(const UndeleteTopic& request) { return scene_.Do(DecideUndeletion(request, scene_.image(), scene_.Draw())); }
  std::vector<Uuid> Due(PurgeScheduler::View view) {
    view.now = MonotonicTime(std::chrono::milliseconds(scene_.now_ms));
    view.wall_ms = scene_.now_ms;
    return watch_.Due(view);
  }

  Scene scene_;
  Uuid id_;
  PurgeScheduler watch_;
};

TEST_F(DeletedTopicsTest, ADeletedTopicIsHiddenAndItsReplicasStay) {
  const Shared<Image> before = scene_.shared();
  scene_.Shelve("orders");
  const Image& image = scene_.image();
  const auto gone = SelectTopic({.name = "orders"}, image);
  EXPECT_EQ(ReasonOf(gone), "TOPIC_NOT_FOUND");
  EXPECT_THAT(TextOf(gone), HasSubstr("topic undelete"));
  EXPECT_EQ(ReasonOf(SelectTopic({.id = id_}, image)), "TOPIC_NOT_FOUND");
  EXPECT_EQ(image.groups.size(), 2u);
  EXPECT_EQ(image.FindTopic(id_)->shelved->until_ms, scene_.now_ms + kDayMillis);
  // Its nodes are told to serve nobody; nothing is destroyed. Whoever moves replicas finds them.
  for (const PartitionAction& action : PlanChange(*before, image, NodeId{1})) EXPECT_TRUE(std::holds_alternative<ConfigureReplica>(action));
  EXPECT_TRUE(SelectPartition({.topic_namespace = "deleted", .name = id_.ToString()}, 1, image).ok());
}

TEST_F(DeletedTopicsTest, UndeleteKeepsIdAndSettingsAlsoUnderAnotherName) {
  scene_.Shelve("orders");
  scene_.Create("orders", {.partitions = 1});
  const Result<Decision> taken = Undelete({.topic = {.name = "orders"}});
  EXPECT_EQ(ReasonOf(taken), "TOPIC_EXISTS");
  EXPECT_THAT(TextOf(taken), HasSubstr("--as NEW"));
  ASSERT_EQ(ReasonOf(Undelete({.topic = {.name = "orders"}, .new_name = "old-orders"})), "OK");
  EXPECT_EQ(scene_.topic("old-orders").id, id_);
  EXPECT_EQ(scene_.topic("old-orders").configs.at("timestamp_type"), "append");
  EXPECT_FALSE(scene_.topic("old-orders").shelved.has_value());
  EXPECT_EQ(scene_.topic("orders").partitions.size(), 1u);
  // Once more by its id is the same; by name there is nothing left.
  EXPECT_TRUE(Undelete({.topic = {.id = id_}, .new_name = "old-orders"})->outcome.repeated);
  EXPECT_EQ(ReasonOf(Undelete({.topic = {.name = "orders"}})), "TOPIC_NOT_FOUND");
}

TEST_F(DeletedTopicsTest, UndeleteByNameRestoresTheLastDeletedTopic) {
  scene_.Shelve("orders");
  scene_.now_ms += 1000;
  scene_.Create("orders");
  const Uuid second = scene_.topic("orders").id;
  scene_.Shelve("orders");
  ASSERT_TRUE(Undelete({.topic = {.name = "orders"}}).ok());
  EXPECT_EQ(scene_.topic("orders").id, second);
}

TEST_F(DeletedTopicsTest, ASnapshotHasThemToo) {
  scene_.Shelve("orders");
  scene_.Create("orders");
  const Result<Shared<Image>> copy = DecodeImage(EncodeImage(scene_.image()), kSupportedFeatures);
  ASSERT_TRUE(copy.ok()) << copy.status();
  EXPECT_EQ((*copy)->FindTopic(id_)->shelved, scene_.image().FindTopic(id_)->shelved);
  EXPECT_EQ((*copy)->FindTopic(id_)->shelved->name, "orders");
}

TEST_F(DeletedTopicsTest, WithoutGraceOrAtOnceNothingIsKept) {
  scene_.Shelve("orders");
  const DeleteTopic again{.topic = {.id = id_}, .now = true};
  ASSERT_TRUE(scene_.Do(DecideTopicDeletion(again, scene_.image(), scene_.Draw())).ok());
  EXPECT_TRUE(scene_.image().topics.empty());
  scene_.Create("logs");
  ASSERT_TRUE(scene_.Do(DecideConfigChange({.set = {{"delete_grace_ms", "0"}}}, scene_.image(), scene_.Draw())).ok());
  scene_.Shelve("logs");
  EXPECT_TRUE(scene_.image().topics.empty());
}

// Its nodes would not know what the record means.
TEST_F(DeletedTopicsTest, AClusterOfALowerLevelDeletesAtOnce) {
  Image older = scene_.image();
  older.cluster->feature_level = 2;
  const Result<Decision> decided = DecideTopicDeletion({.topic = {.name = "orders"}}, older, scene_.Draw());
  ASSERT_TRUE(decided.ok());
  EXPECT_TRUE(decided->records.front().has_topic_deleted());
}

TEST_F(DeletedTopicsTest, TopicsArePurgedAfterTheGracePeriod) {
  scene_.Shelve("orders");
  EXPECT_THAT(Due({.image = scene_.image()}), IsEmpty());
  scene_.now_ms += kDayMillis - 1;
  EXPECT_THAT(Due({.image = scene_.image()}), IsEmpty());
  scene_.now_ms += 1;
  EXPECT_THAT(Due({.image = scene_.image()}), ElementsAre(id_));
}

TEST_F(DeletedTopicsTest, AnUntrustedClockPurgesNothingEarly) {
  scene_.Shelve("orders");
  PurgeScheduler::View view{
      .image = scene_.image(), .now = MonotonicTime(), .wall_ms = scene_.now_ms + 365 * kDayMillis, .clock_is_sure = false};
  EXPECT_THAT(watch_.Due(view), IsEmpty());
  view.now += std::chrono::hours(23);
  EXPECT_THAT(watch_.Due(view), IsEmpty());
  view.now += std::chrono::hours(1);
  EXPECT_THAT(watch_.Due(view), ElementsAre(id_));
}

TEST_F(DeletedTopicsTest, ANearlyFullNodePurgesTheOldestFirst) {
  scene_.Create("logs");
  const Uuid logs = scene_.topic("logs").id;
  scene_.Shelve("logs");
  scene_.now_ms += 1000;
  scene_.Shelve("orders");
  EXPECT_THAT(Due({.image = scene_.image(), .nearly_full = {NodeId{9}}}), IsEmpty());
  EXPECT_THAT(Due({.image = scene_.image(), .nearly_full = {NodeId{2}}}), ElementsAre(logs));
  scene_.Replay({PurgeOf(logs)});
  // Its space must be reclaimed before another topic is purged.
  EXPECT_THAT(Due({.image = scene_.image(), .nearly_full = {NodeId{2}}}), IsEmpty());
  scene_.now_ms += 10'000;
  EXPECT_THAT(Due({.image = scene_.image(), .nearly_full = {NodeId{2}}}), ElementsAre(id_));
}

}  // namespace
}  // namespace flotilla::metadata
