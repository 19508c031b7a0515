// The settings that Kafka's clients need: key_placement, kafka.* and node_replicas_max.
#include <map>
#include <string>
#include <vector>

#include "server/metadata/compacted_topics.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/limits.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

class KafkaTopicsTest : public ::testing::Test {
 protected:
  using Settings = std::map<std::string, std::string>;

  KafkaTopicsTest() { scene_.Found({.nodes = 3}); }

  std::string Apply(const ChangeConfig& change) { return ReasonOf(scene_.Do(DecideConfigChange(change, scene_.image(), scene_.Draw()))); }
  std::string Alter(const Settings& set, const std::vector<std::string>& reset = {}) {
    return Apply({.topic = TopicSelector{.name = "t"}, .set = set, .reset = reset});
  }
  std::string GrowTo(int64_t partitions) {
    return ReasonOf(
        scene_.Do(DecideMorePartitions({.topic = {.name = "t"}, .partition_count = partitions}, scene_.image(), scene_.Draw())));
  }
  Image AtLevel5() const {
    Image older = scene_.image();
    older.cluster = Cluster{.id = UuidOf(1000), .feature_level = 5};
    return older;
  }

  Scene scene_;
};

TEST_F(KafkaTopicsTest, ACompactedTopicGrowsOnceItsKeyPlacementIsFree) {
  scene_.Create("t", {.partitions = 2, .configs = {{"cleanup", "compact"}}});
  EXPECT_EQ(GrowTo(3), "INVALID_ARGUMENT");
  EXPECT_THAT(CleanupConsequences({{"key_placement", "free"}}, {}, scene_.topic("t"), scene_.image()),
              ::testing::ElementsAre(::testing::HasSubstr("cannot be changed back")));
  ASSERT_EQ(Alter({{"key_placement", "free"}}), "OK");
  EXPECT_EQ(GrowTo(3), "OK");
}

TEST_F(KafkaTopicsTest, KeysThatMayBeAnywhereCannotBeHashedAgain) {
  scene_.Create("t", {.partitions = 1, .configs = {{"cleanup", "compact"}, {"key_placement", "free"}}});
  EXPECT_EQ(Alter({{"key_placement", "hash"}}), "OK");
  ASSERT_EQ(Alter({{"key_placement", "free"}}), "OK");
  ASSERT_EQ(GrowTo(2), "OK");
  EXPECT_EQ(Alter({{"key_placement", "hash"}}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({}, {"key_placement"}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({{"cleanup", "delete"}}, {"key_placement"}), "OK");
}

TEST_F(KafkaTopicsTest, TheClustersKeyPlacementIsForNewTopicsOnly) {
  scene_.Create("old", {.configs = {{"cleanup", "compact"}}});
  ASSERT_EQ(Apply({.set = {{"topic.key_placement", "free"}}}), "OK");
  scene_.Create("new");
  EXPECT_EQ(EffectiveSetting(scene_.image(), scene_.topic("old"), "key_placement").value, "hash");
  EXPECT_TRUE(HasFreeKeyPlacement(scene_.topic("new")));
}

TEST_F(KafkaTopicsTest, KafkaConfigsAreStoredAndUnset) {
  scene_.Create("t", {.configs = {{"kafka.segment.bytes", "1024"}, {"kafka.follower.replication.throttled.replicas", ""}}});
  EXPECT_EQ(scene_.topic("t").configs.at("kafka.segment.bytes"), "1024");
  ASSERT_EQ(Alter({}, {"kafka.segment.bytes", "kafka.never.set"}), "OK");
  EXPECT_EQ(scene_.topic("t").configs, (Configs{{"kafka.follower.replication.throttled.replicas", ""}}));
}

TEST_F(KafkaTopicsTest, KafkaConfigsHaveLimits) {
  scene_.Create("t");
  EXPECT_EQ(Alter({{"kafka.", "1"}}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({{"kafka.Segment", "1"}}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({{"kafka." + std::string(123, 'n'), "1"}}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({{"kafka.a", std::string(1025, 'v')}}), "LIMIT_EXCEEDED");
  EXPECT_EQ(Apply({.set = {{"kafka.a", "1"}}}), "UNKNOWN_CONFIG");
  Settings most;
  for (size_t i = 100; i < 100 + limits::kKafkaConfigsMax; ++i) {
    most["kafka." + std::string(119, 'n') + std::to_string(i)] = std::string(1024, 'v');
  }
  ASSERT_EQ(Alter(most), "OK");
  EXPECT_TRUE(DecodeImage(EncodeImage(scene_.image()), kSupportedFeatures).ok());
  EXPECT_EQ(Alter({{"kafka.one.more", "1"}}), "LIMIT_EXCEEDED");
  EXPECT_EQ(Alter({{"kafka.one.more", "1"}}, {most.begin()->first}), "OK");
  most["kafka.one.more"] = "1";
  EXPECT_EQ(ReasonOf(scene_.TryCreate("u", {.configs = most})), "LIMIT_EXCEEDED");
}

TEST_F(KafkaTopicsTest, TheReplicaLimitFollowsItsSetting) {
  EXPECT_EQ(NodeReplicasMax(scene_.image()), 10'000U);
  scene_.Create("t", {.partitions = 1100, .replication_factor = 3});
  ASSERT_EQ(Apply({.set = {{"node_replicas_max", "100"}}}), "OK");
  EXPECT_EQ(GrowTo(1101), "LIMIT_EXCEEDED");
  ASSERT_EQ(Apply({.set = {{"node_replicas_max", "1101"}}}), "OK");
  EXPECT_EQ(GrowTo(1102), "LIMIT_EXCEEDED");
  EXPECT_EQ(GrowTo(1101), "OK");
}

TEST_F(KafkaTopicsTest, NothingNewIsDecidedBelowLevel6) {
  scene_.Create("t");
  const Image older = AtLevel5();
  for (const Settings& set : {Settings{{"key_placement", "hash"}}, Settings{{"kafka.compression", "1"}}}) {
    EXPECT_EQ(DecideTopicCreation({.topic = {.name = "u"}, .configs = set}, older, scene_.Draw()).status().Detail("needed"), "6");
    EXPECT_EQ(DecideConfigChange({.topic = TopicSelector{.name = "t"}, .set = set}, older, scene_.Draw()).status().Detail("needed"), "6");
  }
  for (const Settings& set : {Settings{{"topic.key_placement", "free"}}, Settings{{"node_replicas_max", "2000"}}}) {
    EXPECT_EQ(DecideConfigChange({.set = set}, older, scene_.Draw()).status().Detail("needed"), "6");
  }
  EXPECT_EQ(ReasonOf(DecideTopicCreation({.topic = {.name = "u"}, .partition_count = 998}, older, scene_.Draw())), "LIMIT_EXCEEDED");
}

}  // namespace
}  // namespace flotilla::metadata
