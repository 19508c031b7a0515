#include "server/metadata/topic_modes.h"

#include <string>
#include <variant>

#include "server/metadata/deleted_topics.h"
#include "server/metadata/limits.h"
#include "server/metadata/partition_plan.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

class TopicModesTest : public ::testing::Test {
 protected:
  TopicModesTest() {
    scene_.Found({.nodes = 3});
    scene_.Create("t");
  }

  std::string Apply(const SetTopicMode& request) { return ReasonOf(scene_.Do(DecideTopicMode(request, scene_.image(), scene_.Draw()))); }
  std::string Set(TopicMode mode, const std::optional<EncodedCopyInfo>& copy = std::nullopt) {
    return Apply({.topic = {.name = "t"}, .mode = mode, .copy = copy, .expected_version = static_cast<int64_t>(state().version)});
  }
  const ModeState& state() const { return ModeStateOf(scene_.topic("t")); }
  std::string EpochAndVersion() const { return std::to_string(state().epoch) + "/" + std::to_string(state().version); }

  Scene scene_;
};

TEST_F(TopicModesTest, TheEpochFollowsModeAndOriginAndTheVersionEveryChange) {
  ASSERT_EQ(Set(TopicMode::kReadOnly), "OK");
  EXPECT_EQ(EpochAndVersion(), "1/1");
  ASSERT_EQ(Set(TopicMode::kCopy, EncodedCopyInfo{"no holes", "east"}), "OK");
  EXPECT_EQ(EpochAndVersion(), "2/2");
  ASSERT_EQ(Set(TopicMode::kCopy, EncodedCopyInfo{"a hole", "east"}), "OK");
  EXPECT_EQ(EpochAndVersion(), "2/3");
  ASSERT_EQ(Set(TopicMode::kCopy, EncodedCopyInfo{"from the west", "west"}), "OK");
  EXPECT_EQ(EpochAndVersion(), "3/4");
  ASSERT_EQ(Set(TopicMode::kWritable), "OK");
  EXPECT_EQ(state().copy, "from the west");
}

TEST_F(TopicModesTest, OnlyAPromotionRaisesRevisionMinAndOnlyFromFeatureLevel9) {
  ASSERT_EQ(Set(TopicMode::kReadOnly), "OK");
  ASSERT_EQ(Set(TopicMode::kWritable), "OK");
  ASSERT_EQ(Set(TopicMode::kCopy, EncodedCopyInfo{"copying", "east"}), "OK");
  EXPECT_FALSE(scene_.image().cluster_configs.contains("revision_min"));
  const SetTopicMode promotion{.topic = {.name = "t"}, .copy = EncodedCopyInfo{"promoted", "east"}, .expected_version = 3};
  Image old = scene_.image();
  old.cluster->feature_level = 8;
  EXPECT_EQ(DecideTopicMode(promotion, old, {.now_ms = 7})->records.size(), 1U);
  ASSERT_TRUE(scene_.Do(DecideTopicMode(promotion, scene_.image(), {.now_ms = 7})).ok());
  EXPECT_EQ(scene_.image().cluster_configs.at("revision_min"), "7000");
}

TEST_F(TopicModesTest, ACallThatChangesNothingWritesNothing) {
  const size_t batches = scene_.log().size();
  EXPECT_EQ(Set(TopicMode::kWritable), "OK");
  EXPECT_EQ(scene_.log().size(), batches);
  EXPECT_EQ(scene_.topic("t").mode, nullptr);
}

TEST_F(TopicModesTest, OnlyOneOfTwoConcurrentChangesSucceedsAndItsRetryToo) {
  const SetTopicMode first{.topic = {.name = "t"}, .mode = TopicMode::kReadOnly, .tag = {.request_id = "first"}};
  ASSERT_EQ(Apply(first), "OK");
  EXPECT_EQ(Apply({.topic = {.name = "t"}, .mode = TopicMode::kWritable}), "VERSION_MISMATCH");
  EXPECT_EQ(Apply(first), "OK");
  EXPECT_EQ(EpochAndVersion(), "1/1");
}

TEST_F(TopicModesTest, ACopyNeedsAnOriginAndFeatureLevel7) {
  EXPECT_EQ(Set(TopicMode::kCopy), "INVALID_ARGUMENT");
  Image old = scene_.image();
  old.cluster->feature_level = 6;
  EXPECT_EQ(ReasonOf(DecideTopicMode({.topic = {.name = "t"}, .mode = TopicMode::kReadOnly}, old, scene_.Draw())), "UNSUPPORTED");
  EXPECT_EQ(ReasonOf(DecideTopicCreation({.topic = {.name = "c"}, .copy = EncodedCopyInfo{"c", "o"}}, old, scene_.Draw())), "UNSUPPORTED");
}

TEST_F(TopicModesTest, ANewCopyKeepsItsModeWhenItIsDeletedAndUndeleted) {
  ASSERT_TRUE(
      scene_.Do(DecideTopicCreation({.topic = {.name = "c"}, .copy = EncodedCopyInfo{"c", "o"}}, scene_.image(), scene_.Draw())).ok());
  scene_.Shelve("c");
  ASSERT_TRUE(scene_.Do(DecideUndeletion({.topic = {.name = "c"}}, scene_.image(), scene_.Draw())).ok());
  EXPECT_EQ(ModeStateOf(scene_.topic("c")).mode, TopicMode::kCopy);
  EXPECT_EQ(ModeStateOf(scene_.topic("c")).epoch, 1U);
}

TEST_F(TopicModesTest, TheLargestCopyInfoFitsIntoASnapshot) {
  EncodedCopyInfo largest{std::string(limits::kCopyInfoBytesMax, 'c'), std::string(limits::kCopyOriginBytesMax, 'o')};
  ASSERT_EQ(Set(TopicMode::kCopy, largest), "OK");
  const std::vector<Bytes> chunks = EncodeImage(scene_.image());
  for (const Bytes& chunk : chunks) EXPECT_LE(chunk.size(), limits::kSnapshotChunkBytes);
  const Result<Shared<Image>> decoded = DecodeImage(chunks, kSupportedFeatures);
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  const ModeState& restored = ModeStateOf(*(*decoded)->FindTopic(scene_.topic("t").id));
  EXPECT_TRUE(restored.mode == TopicMode::kCopy && restored.copy == largest.copy && restored.origin == largest.origin);
  largest.copy += 'c';
  EXPECT_EQ(Set(TopicMode::kCopy, largest), "LIMIT_EXCEEDED");
}

TEST_F(TopicModesTest, ReplicasAreConfiguredWhenTheEpochChanges) {
  const Shared<Image> before = scene_.shared();
  ASSERT_EQ(Set(TopicMode::kReadOnly), "OK");
  const std::vector<PartitionAction> plan = PlanChange(*before, scene_.image(), NodeId{1});
  ASSERT_EQ(plan.size(), scene_.topic("t").partitions.size());
  EXPECT_TRUE(std::holds_alternative<ConfigureReplica>(plan.front()));
}

}  // namespace
}  // namespace flotilla::metadata
