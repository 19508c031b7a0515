#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "server/security/limits.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

using std::chrono::seconds;

class GateTest : public SecurityScene {
 protected:
  std::unique_ptr<CallContext> Subscribe(const CallInfo& call_info = Ann("ConsumeService/Subscribe")) {
    v1::SubscribeRequest request;
    request.add_topics()->mutable_topic()->set_name("orders");
    std::unique_ptr<CallContext> call_context = gate_.Begin(call_info);
    const Status admitted = call_context->Admit();
    answer_ = ReasonOf(admitted.ok() ? call_context->Authorize(request.SerializeAsString()) : admitted);
    return call_context;
  }
  std::vector<v1::AuditEvent> Events() { return gate_.audit().Take(2 * limits::kAuditQueueMax, false); }

  std::string answer_;
};

TEST_F(GateTest, ACallWithoutARuleIsRefused) { EXPECT_EQ(ReasonOf(gate_.Begin(Ann("AdminService/New"))->Admit()), "UNSUPPORTED"); }

TEST_F(GateTest, ANodeThatMayHaveMissedTheChangeServesNobody) {
  Gate restarted({.image = [this] { return scene_.shared(); }, .encrypts = true}, clock_);
  EXPECT_EQ(ReasonOf(restarted.Begin(Bearing(""))->Admit()), "NO_LEADER");
  EXPECT_EQ(ReasonOf(restarted.Begin(Ann("ClusterService/GetHealth"))->Admit()), "OK");
  EXPECT_EQ(ReasonOf(restarted.Begin(Ann("AdminService/ListTopics"))->Authorize("")), "NO_LEADER");
  restarted.Confirm();
  EXPECT_EQ(ReasonOf(restarted.Begin(Bearing(""))->Admit()), "OK");
}

TEST_F(GateTest, EnablingAccessControlEndsEarlierStreams) {
  const std::unique_ptr<CallContext> stream = Subscribe();
  EXPECT_EQ(ReasonOf(stream->Recheck()), "OK");
  SetMode(v1::AUTH_MODE_ON);
  EXPECT_EQ(ReasonOf(stream->Recheck()), "PERMISSION_DENIED");
}

TEST_F(GateTest, UseDoesNotProlongATokenAndARenewalProlongsOpenCallsAlone) {
  Allow("ann", Action::kRead, Kind::kTopic, "orders");
  SetMode(v1::AUTH_MODE_ON);
  const CallInfo ann = Bearing(TokenUntil(clock_.WallMillis() + 3000));
  const std::unique_ptr<CallContext> stream = Subscribe(ann);
  gate_.Renew({.session = session_, .until_ms = clock_.WallMillis() + 5000});
  for (int second = 0; second <= 5; ++second, clock_.passed += seconds(1)) {
    Subscribe(ann);
    EXPECT_EQ(answer_, second < 3 ? "OK" : "UNAUTHENTICATED") << second;
    EXPECT_EQ(ReasonOf(stream->Recheck()), second < 5 ? "OK" : "UNAUTHENTICATED") << second;
  }
}

TEST_F(GateTest, TrialModeDeniesNothingAndAggregatesByTheMinute) {
  SetMode(v1::AUTH_MODE_TRIAL);
  for (int i = 0; i < 5; ++i) Subscribe();
  EXPECT_EQ(answer_, "OK");
  const std::vector<v1::AuditEvent> first = Events();
  ASSERT_EQ(first.size(), 1U);
  EXPECT_EQ(first[0].kind(), v1::AUDIT_KIND_WOULD_REFUSE);
  EXPECT_EQ(first[0].user() + " " + first[0].address() + " " + first[0].detail(), "ann 10.0.0.7 read topic \"orders\"");
  clock_.passed += seconds(60);
  EXPECT_EQ(Events().at(0).count(), 4);
}

TEST_F(GateTest, RefusalsFromEverywhereMakeFewEvents) {
  SetMode(v1::AUTH_MODE_ON);
  for (int i = 0; i < 1000; ++i) Subscribe(Ann("ConsumeService/Subscribe", std::to_string(i)));
  EXPECT_EQ(Events().size(), limits::kRefusalKindsMax + 1);
  EXPECT_EQ(gate_.audit().totals().refused, 1000U);
}

TEST_F(GateTest, DroppedAuditEventsAreCountedAndReportedLater) {
  v1::AuditEvent change;
  change.set_kind(v1::AUDIT_KIND_CHANGE);
  for (size_t i = 0; i < limits::kAuditQueueMax + 7; ++i) gate_.audit().Add(change);
  const v1::AuditEvent last = Events().back();
  EXPECT_EQ(last.kind(), v1::AUDIT_KIND_LOST);
  EXPECT_EQ(last.count(), 7);
}

TEST_F(GateTest, AChangeIsAuditedWithoutItsPasswordAndOnOneLine) {
  v1::CreateUserRequest request;
  request.set_user("bob\n");
  request.set_password("correct horse");
  const std::unique_ptr<CallContext> call_context = gate_.Begin(Ann("SecurityService/CreateUser"));
  ASSERT_TRUE(call_context->Authorize(request.SerializeAsString()).ok());
  call_context->Ended({});
  EXPECT_EQ(Events().at(0).detail(), R"text(user: "bob\n" password: "(secret)")text");
}

TEST_F(GateTest, WhoMayMakeUsersMayNotGiveThemRoles) {
  Allow("ann", Action::kCreate, Kind::kUser, "*");
  SetMode(v1::AUTH_MODE_ON);
  v1::CreateUserRequest request;
  request.set_user("bob");
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("SecurityService/CreateUser"))->Authorize(request.SerializeAsString())), "OK");
  request.add_roles("operators");
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("SecurityService/CreateUser"))->Authorize(request.SerializeAsString())), "PERMISSION_DENIED");
}

TEST_F(GateTest, AGrantOnAllTopicsExcludesSystemTopics) {
  Allow("ann", Action::kAdmin, Kind::kTopic, "*");
  SetMode(v1::AUTH_MODE_ON);
  v1::SetReplicationFactorRequest request;
  request.mutable_topic()->set_name("audit");
  request.mutable_topic()->set_topic_namespace("system");
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("AdminService/SetReplicationFactor"))->Authorize(request.SerializeAsString())), "PERMISSION_DENIED");
}

}  // namespace
}  // namespace flotilla::security
