// The permissions of QueueService and of dead-letter topics.
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/dead_letter_topics.h"
#include "server/metadata/topics.h"
#include "server/security/access_transfer.h"
#include "server/security/rules.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class QueueRulesTest : public SecurityScene {
 protected:
  QueueRulesTest() { SetMode(v1::AUTH_MODE_ON); }

  std::string CallAsAnn(std::string_view method, const google::protobuf::MessageLite& request) {
    const std::unique_ptr<CallContext> call = gate_.Begin(Ann(method));
    const Status admitted = call->Admit();
    return ReasonOf(admitted.ok() ? call->Authorize(request.SerializeAsString()) : admitted);
  }
  static metadata::ChangeConfig SettingSources(const std::string& topic, const std::string& sources) {
    return {.topic = metadata::TopicSelector{.name = topic}, .set = {{"dead_letters_of", sources}}};
  }
  std::string SetSources(const std::string& topic, const std::string& sources) {
    if (image().FindTopic(metadata::kDefaultNamespace, topic) == nullptr) scene_.Create(topic);
    return ReasonOf(scene_.Do(DecideConfigChange(SettingSources(topic, sources), image(), scene_.Draw())));
  }
  bool AnnMay(Action action, const std::string& topic) const {
    return Judge(image(), "ann", {.action = action, .kind = Kind::kTopic, .name = topic}).allowed;
  }
  metadata::Image AtLevel7() const {
    metadata::Image older = image();
    older.cluster->feature_level = 7;
    return older;
  }
};

TEST_F(QueueRulesTest, ATakeNeedsTheQueueItsTopicsAndANamedDeadLetterTopic) {
  v1::TakeRequest request;
  request.set_queue("mailer");
  request.add_topics("mails.*");
  Allow("ann", Action::kRead, Kind::kTopic, "mails.*");
  Allow("ann", Action::kRead, Kind::kGroup, "mailer");
  EXPECT_EQ(CallAsAnn("QueueService/Take", request), "PERMISSION_DENIED");
  Allow("ann", Action::kRead, Kind::kQueue, "mailer");
  EXPECT_EQ(CallAsAnn("QueueService/Take", request), "OK");
  request.mutable_settings()->set_dead_letter_topic("failed");
  EXPECT_EQ(CallAsAnn("QueueService/Take", request), "PERMISSION_DENIED");
  Allow("ann", Action::kWrite, Kind::kTopic, "failed");
  EXPECT_EQ(CallAsAnn("QueueService/Take", request), "OK");
}

TEST_F(QueueRulesTest, ACommitWithReceiptsNeedsTheQueue) {
  v1::CommitRequest request;
  request.set_queue("mailer");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "PERMISSION_DENIED");
  Allow("ann", Action::kRead, Kind::kQueue, "mailer");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "OK");
}

TEST_F(QueueRulesTest, AnImportNeedsEveryTopicThatTheQueueWouldRead) {
  v1::ImportQueueRequest request;
  v1::QueueState& state = *request.mutable_state();
  state.set_queue("mailer");
  state.add_topics()->set_topic("a");
  state.add_sources()->set_topic("b");
  state.mutable_sources(0)->set_dead_letter_topic("c");
  state.add_subscription("d*");
  state.add_jobs()->set_offset(4711);
  Allow("ann", Action::kAlter, Kind::kQueue, "mailer");
  for (const char* topic : {"a", "b", "c", "d*"}) Allow("ann", Action::kRead, Kind::kTopic, topic);
  EXPECT_EQ(CallAsAnn("QueueService/ImportQueue", request), "OK");
  for (const char* topic : {"a", "b", "c", "d*"}) {
    Revoke("ann", Action::kRead, Kind::kTopic, topic);
    EXPECT_EQ(CallAsAnn("QueueService/ImportQueue", request), "PERMISSION_DENIED") << topic;
    Allow("ann", Action::kRead, Kind::kTopic, topic);
  }
  EXPECT_EQ(TextOf(*FindRule("QueueService/ImportQueue"), request.SerializeAsString()).text.find("4711"), std::string::npos);
}

TEST_F(QueueRulesTest, DeadLettersAreReadableWithAllSourcesAndNotWithAPrefix) {
  SetSources("mailer.dead", "mails,orders");
  Allow("ann", Action::kRead, Kind::kTopic, "mail*");
  EXPECT_FALSE(AnnMay(Action::kRead, "mailer.dead"));
  Revoke("ann", Action::kRead, Kind::kTopic, "mail*");
  Allow("ann", Action::kRead, Kind::kTopic, "mails");
  EXPECT_FALSE(AnnMay(Action::kDescribe, "mailer.dead"));
  Allow("ann", Action::kRead, Kind::kTopic, "ord*");
  EXPECT_TRUE(AnnMay(Action::kRead, "mailer.dead"));
  EXPECT_TRUE(AnnMay(Action::kDescribe, "mailer.dead"));
  EXPECT_FALSE(AnnMay(Action::kWrite, "mailer.dead"));
  EXPECT_TRUE(Judge(image(), "root", {.action = Action::kRead, .kind = Kind::kTopic, .name = "mailer.dead"}).allowed);
  Deny("ann", Action::kRead, Kind::kTopic, "mailer*");
  EXPECT_FALSE(AnnMay(Action::kRead, "mailer.dead"));
  EXPECT_FALSE(AnnMay(Action::kDescribe, "mailer.dead"));
}

TEST_F(QueueRulesTest, AGrantOnTheExactNameAllowsReadingDeadLetters) {
  SetSources("mailer.dead", "mails");
  Allow("ann", Action::kRead, Kind::kTopic, "mailer*");
  Allow("ann", Action::kRead, Kind::kTopic, "mailer.dead");
  EXPECT_TRUE(AnnMay(Action::kRead, "mailer.dead"));
}

TEST_F(QueueRulesTest, DeadLettersOfDeadLettersFollowTheFirstSourceAndACycleAllowsNothing) {
  SetSources("a.dead", "a");
  SetSources("b.dead", "a.dead");
  SetSources("loop", "loop");
  Allow("ann", Action::kRead, Kind::kTopic, "a.*");
  EXPECT_FALSE(AnnMay(Action::kRead, "b.dead"));
  Allow("ann", Action::kRead, Kind::kTopic, "a");
  EXPECT_TRUE(AnnMay(Action::kRead, "b.dead"));
  EXPECT_FALSE(AnnMay(Action::kRead, "loop"));
}

TEST_F(QueueRulesTest, AChangeOfSourcesCountsAsAChangeOfGrants) {
  SetSources("mailer.dead", "mails");
  const metadata::Image before = image();
  scene_.Create("other");
  EXPECT_TRUE(SameGrants(before, image(), "ann"));
  SetSources("mailer.dead", "mails,orders");
  EXPECT_FALSE(SameGrants(before, image(), "ann"));
}

TEST_F(QueueRulesTest, OnlyAReaderOfATopicMayChangeItsSources) {
  Allow("ann", Action::kAlter, Kind::kTopic, "t");
  Allow("ann", Action::kCreate, Kind::kTopic, "t");
  v1::CreateTopicRequest create;
  create.mutable_topic()->set_name("t");
  (*create.mutable_config())["dead_letters_of"] = "mine";
  v1::UpdateConfigRequest set;
  set.mutable_resource()->mutable_topic()->set_name("t");
  v1::UpdateConfigRequest unset = set;
  EXPECT_EQ(CallAsAnn("AdminService/UpdateConfig", set), "OK");
  (*set.mutable_set_values())["dead_letters_of"] = "mine";
  unset.add_unset_names("dead_letters_of");
  for (const char* expected : {"PERMISSION_DENIED", "OK"}) {
    EXPECT_EQ(CallAsAnn("AdminService/CreateTopic", create), expected);
    EXPECT_EQ(CallAsAnn("AdminService/UpdateConfig", set), expected);
    EXPECT_EQ(CallAsAnn("AdminService/UpdateConfig", unset), expected);
    Allow("ann", Action::kRead, Kind::kTopic, "t");
  }
}

TEST_F(QueueRulesTest, TheSettingTakesTopicNamesAndHasNoClusterDefault) {
  for (const char* wrong : {"a,", ",a", "a,,b", "a, b", "a*"}) EXPECT_EQ(SetSources("t", wrong), "INVALID_ARGUMENT") << wrong;
  EXPECT_EQ(SetSources("t", std::string(metadata::kDeadLettersOfBytesMax + 1, 'a')), "LIMIT_EXCEEDED");
  EXPECT_EQ(SetSources("t", "b,a"), "OK");
  EXPECT_EQ(metadata::DeadLettersOfValue(metadata::DeadLetterSources(scene_.topic("t"))), "a,b");
  EXPECT_EQ(SetSources("t", ""), "OK");
  EXPECT_FALSE(metadata::IsDeadLetterTopic(scene_.topic("t")));
  EXPECT_EQ(ReasonOf(metadata::CheckConfig(metadata::ConfigScope::kCluster, "topic.dead_letters_of", "a")), "UNKNOWN_CONFIG");
}

TEST_F(QueueRulesTest, GrantsOnQueuesAndTheSettingNeedFeatureLevel8) {
  const v1::AddGrantsRequest grants = Grants("ann", Action::kRead, Kind::kQueue, "mailer");
  EXPECT_EQ(ReasonOf(DecideAccessChange(ChangeOf(grants), AtLevel7(), scene_.Draw())), "UNSUPPORTED");
  AccessImport imported;
  imported.subjects.emplace_back().set_name("role:workers");
  *imported.subjects.back().add_grants() = *GrantOf(grants.grants(0));
  EXPECT_EQ(ReasonOf(PlanAccessImport(imported, "root", AtLevel7()).status()), "UNSUPPORTED");
  EXPECT_EQ(ReasonOf(PlanAccessImport(imported, "root", image()).status()), "OK");
  scene_.Create("t");
  EXPECT_EQ(ReasonOf(DecideConfigChange(SettingSources("t", "a"), AtLevel7(), scene_.Draw())), "UNSUPPORTED");
}

}  // namespace
}  // namespace flotilla::security
