// The topic setting `transactions`.
#include "server/metadata/transactional_topics.h"

#include <map>
#include <string>
#include <vector>

#include "server/metadata/compacted_topics.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::metadata {
namespace {

class TransactionalTopicsTest : public ::testing::Test {
 protected:
  TransactionalTopicsTest() { scene_.Found({.nodes = 3}); }

  std::string Apply(const ChangeConfig& change) { return ReasonOf(scene_.Do(DecideConfigChange(change, scene_.image(), scene_.Draw()))); }
  std::string Alter(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset = {}) {
    return Apply({.topic = TopicSelector{.name = "t"}, .set = set, .reset = reset});
  }

  Scene scene_;
};

TEST_F(TransactionalTopicsTest, ATopicOptsInForGood) {
  scene_.Create("t");
  EXPECT_THAT(std::string(CheckAcceptsTransactions(scene_.topic("t")).message()), ::testing::HasSubstr("--set transactions=true"));
  EXPECT_EQ(Alter({{"transactions", "false"}}), "OK");
  EXPECT_THAT(TransactionsConsequences({{"transactions", "true"}}, scene_.topic("t")), ::testing::SizeIs(2));
  ASSERT_EQ(Alter({{"transactions", "true"}}), "OK");
  EXPECT_TRUE(AcceptsTransactions(scene_.topic("t")));
  EXPECT_EQ(Alter({{"transactions", "false"}}), "INVALID_ARGUMENT");
  EXPECT_EQ(Alter({}, {"transactions"}), "INVALID_ARGUMENT");
}

TEST_F(TransactionalTopicsTest, TheClusterSettingIsForNewTopicsOnly) {
  scene_.Create("old");
  ASSERT_EQ(Apply({.set = {{"topic.transactions", "true"}}}), "OK");
  scene_.Create("new");
  ASSERT_EQ(Apply({.set = {{"topic.transactions", "false"}}}), "OK");
  EXPECT_FALSE(AcceptsTransactions(scene_.topic("old")));
  EXPECT_TRUE(AcceptsTransactions(scene_.topic("new")));
}

TEST_F(TransactionalTopicsTest, TheSettingsNeedFeatureLevel6) {
  for (const char* name : {"transactions", "topic.transactions", "transaction_timeout_ms_max", "transaction_warn_ms"}) {
    EXPECT_EQ(CheckKeySettings({{name, "1"}}, Image()).Detail("needed"), "6") << name;
  }
}

}  // namespace
}  // namespace flotilla::metadata
