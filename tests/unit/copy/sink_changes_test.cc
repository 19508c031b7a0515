#include "client/copy/flotilla/sink_changes.h"

#include <gmock/gmock.h>

namespace flotilla::copy {
namespace {

SettingsUpdate UpdateBetween(const std::map<std::string, std::string>& own, const std::map<std::string, std::string>& source) {
  v1::Topic topic;
  topic.set_partition_count(2);
  for (const auto& [name, value] : own) (*topic.mutable_config())[name] = value;
  return SettingsToFollow(topic, {.key = {}, .partition_count = 2, .config = source});
}

TEST(SinkChanges, OnlyDifferingSettingsAreSet) {
  const SettingsUpdate update = UpdateBetween({{"cleanup", "delete"}, {"retention_ms", "5000"}, {"kafka.segment.ms", "1"}},
                                              {{"cleanup", "delete"}, {"retention_ms", "-1"}, {"retention_bytes", "-1"}});
  EXPECT_THAT(update.set, ::testing::ElementsAre(::testing::Pair("retention_bytes", "-1"), ::testing::Pair("retention_ms", "-1")));
  EXPECT_THAT(update.unset, ::testing::ElementsAre("kafka.segment.ms"));
}

TEST(SinkChanges, ChangesThatAClusterRefusesAreLeftOut) {
  const std::map<std::string, std::string> own = {{"cleanup", "compact"}, {"key_placement", "free"}, {"transactions", "true"}};
  EXPECT_THAT(UpdateBetween(own, {{"cleanup", "compact"}, {"key_placement", "hash"}, {"transactions", "false"}}).set, ::testing::IsEmpty());
  EXPECT_THAT(UpdateBetween(own, {{"cleanup", "delete"}, {"key_placement", "hash"}}).set, ::testing::SizeIs(2));
}

TEST(SinkChanges, ACopyIsADeadLetterTopicOnlyWhileItsOriginIsOne) {
  EXPECT_THAT(UpdateBetween({{"dead_letters_of", "a"}}, {{"dead_letters_of", "a,b"}}).set, ::testing::SizeIs(1));
  EXPECT_THAT(UpdateBetween({{"dead_letters_of", "a"}}, {}).unset, ::testing::ElementsAre("dead_letters_of"));
}

TEST(SinkChanges, AnImportHasRolesFirstAndDeletionsLast) {
  v1::ImportAccessRequest request;
  request.set_origin_cluster_id("east");
  request.set_keep_existing(true);
  request.add_deleted_subjects("gone");
  for (int i = 0; i < 100; ++i) request.add_subjects()->set_subject("user" + std::to_string(i));
  request.add_subjects()->set_subject("role:readers");
  const std::vector<v1::ImportAccessRequest> parts = SplitAccessImport(request);
  ASSERT_EQ(parts.size(), 2U);
  EXPECT_EQ(parts[0].subjects(0).subject(), "role:readers");
  EXPECT_EQ(parts[1].subjects(0).subject(), "user99");
  EXPECT_THAT(parts[1].deleted_subjects(), ::testing::ElementsAre("gone"));
  EXPECT_EQ(parts[1].origin_cluster_id(), "east");
  EXPECT_TRUE(parts[1].keep_existing());
}

TEST(SinkChanges, AnImportIsSplitBelowOneMebibyte) {
  v1::ImportAccessRequest request;
  for (int i = 0; i < 5; ++i) request.add_subjects()->add_roles(std::string(size_t{250} << 10, 'r'));
  EXPECT_THAT(SplitAccessImport(request), ::testing::SizeIs(2));
}

}  // namespace
}  // namespace flotilla::copy
