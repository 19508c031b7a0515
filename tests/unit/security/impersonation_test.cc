#include "server/security/impersonation.h"

#include "flotilla/v1/consume.pb.h"
#include "server/feature_levels.h"
#include "storage/tls/certificate.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

// The user "gateway" at 10.0.0.1 calls for clients at 10.0.0.7.
class ImpersonationTest : public SecurityScene {
 protected:
  static constexpr char kClientAddress[] = "10.0.0.7:41234";

  ImpersonationTest() {
    Create("gateway");
    Allow("gateway", Action::kImpersonate, Kind::kUser, "*");
    Allow("ann", Action::kRead, Kind::kTopic, "orders");
    SetMode(v1::AUTH_MODE_ON);
  }

  static CallInfo Relayed(ImpersonationMetadata metadata, std::string_view method = "ConsumeService/Subscribe") {
    return {.method = method,
            .address = "ipv4:10.0.0.1:5000",
            .encrypted = true,
            .certificate = {"cn:gateway"},
            .impersonation = std::move(metadata)};
  }
  static CallInfo For(const std::string& user, std::optional<std::string> credential_id = std::nullopt) {
    return Relayed({.address = kClientAddress, .user = user, .credential_id = std::move(credential_id)});
  }
  // Opens `stream_`. Returns the reason of the failure, or "OK".
  std::string Subscribe(const CallInfo& call_info, const std::string& topic = "orders") {
    v1::SubscribeRequest request;
    request.add_topics()->mutable_topic()->set_name(topic);
    stream_ = gate_.Begin(call_info);
    const Status admitted = stream_->Admit();
    return ReasonOf(admitted.ok() ? stream_->Authorize(request.SerializeAsString()) : admitted);
  }
  std::string Recheck() { return ReasonOf(stream_->Recheck()); }
  // The only new audit event.
  std::string Audited() {
    const std::vector<v1::AuditEvent> events = gate_.audit().Take(100, false);
    if (events.size() != 1) return std::to_string(events.size()) + " events";
    return events[0].user() + " " + events[0].address() + " " + events[0].detail();
  }
  const Subject& ann() const { return *FindUser(image(), "ann"); }

  std::unique_ptr<CallContext> stream_;
};

TEST_F(ImpersonationTest, TheCallHasTheClientsUserAndAddress) {
  EXPECT_EQ(Subscribe(For("ann")), "OK");
  EXPECT_EQ(stream_->principal(), "ann");
  EXPECT_EQ(stream_->client_address(), "ipv4:10.0.0.7:41234");
  EXPECT_EQ(Subscribe(Relayed({.address = "[::1]:9", .user = "ann"}), "payroll"), "PERMISSION_DENIED");
  EXPECT_EQ(Audited(), "ann ::1 read topic \"payroll\"");
}

TEST_F(ImpersonationTest, TheGatewaysGrantsDoNotApply) {
  Allow("gateway", Action::kAdmin, Kind::kCluster, "");
  EXPECT_EQ(Subscribe(Relayed({}), "payroll"), "OK");
  EXPECT_EQ(Subscribe(For("ann"), "payroll"), "PERMISSION_DENIED");
  EXPECT_EQ(Subscribe(For("(nobody)"), "payroll"), "UNAUTHENTICATED");
  EXPECT_EQ(Subscribe(For("ghost"), "payroll"), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, WithoutTheGrantTheCallIsDeniedAndAuditedAsThePeers) {
  Revoke("gateway", Action::kImpersonate, Kind::kUser, "*");
  Allow("gateway", Action::kRead, Kind::kTopic, "orders");
  EXPECT_EQ(Subscribe(For("ann")), "PERMISSION_DENIED");
  EXPECT_EQ(Audited(), "gateway 10.0.0.1 impersonate user \"ann\"");
  EXPECT_EQ(Subscribe(For("ghost")), "PERMISSION_DENIED");
  EXPECT_EQ(Subscribe(Relayed({.address = kClientAddress})), "PERMISSION_DENIED");
}

TEST_F(ImpersonationTest, AnonymousCallersAndNodesCannotImpersonate) {
  CallInfo call_info = For("root");
  call_info.certificate = {};
  EXPECT_EQ(Subscribe(call_info), "UNAUTHENTICATED");
  call_info.certificate = {"dns:" + std::string(tls::kNodeName)};
  call_info.method = "ClusterService/GetHealth";
  EXPECT_EQ(ReasonOf(gate_.Begin(call_info)->Admit()), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, LoginTakesAnAddressOnlyFromAGateway) {
  CallInfo login = Relayed({.address = kClientAddress}, "LoginService/Login");
  EXPECT_EQ(ReasonOf(gate_.Begin(login)->Admit()), "OK");
  login.certificate = {};
  EXPECT_EQ(ReasonOf(gate_.Begin(login)->Admit()), "UNAUTHENTICATED");
  login.certificate = {"cn:ann"};
  EXPECT_EQ(ReasonOf(gate_.Begin(login)->Admit()), "PERMISSION_DENIED");
}

TEST_F(ImpersonationTest, ADenialProtectsOneUser) {
  Deny("gateway", Action::kImpersonate, Kind::kUser, "root");
  EXPECT_EQ(Subscribe(For("root")), "PERMISSION_DENIED");
  EXPECT_EQ(Subscribe(For("ann")), "OK");
}

TEST_F(ImpersonationTest, MalformedMetadataIsRejected) {
  for (const char* address : {"", "10.0.0.7", "10.0.0.7:", "10.0.0.7:65536", "example.org:1", "::1:9", "10.0.0.7:1,10.0.0.8:1"}) {
    EXPECT_EQ(Subscribe(Relayed({.address = address})), "INVALID_ARGUMENT") << address;
  }
  for (const char* user : {"", "(node)", "*", "role:readers", "ann,root"}) EXPECT_EQ(Subscribe(For(user)), "INVALID_ARGUMENT") << user;
  EXPECT_EQ(Subscribe(For("ann", "")), "INVALID_ARGUMENT");
  EXPECT_EQ(Subscribe(Relayed({.user = "ann"})), "INVALID_ARGUMENT");
  EXPECT_EQ(Subscribe(Relayed({.address = kClientAddress, .credential_id = "key:1"})), "INVALID_ARGUMENT");
}

TEST_F(ImpersonationTest, PlainTextServesOnlyAnonymousClients) {
  SetMode(v1::AUTH_MODE_OFF);
  for (const std::string user : {"(nobody)", "ann"}) {
    CallInfo call_info = For(user);
    call_info.encrypted = false;
    call_info.certificate = {};
    EXPECT_EQ(Subscribe(call_info), user == "ann" ? "UNAUTHENTICATED" : "OK");
  }
}

TEST_F(ImpersonationTest, ANodeThatDemandsAnIdentityDemandsItOfTheClientToo) {
  SetMode(v1::AUTH_MODE_OFF);
  Gate strict({.image = [this] { return scene_.shared(); }, .encrypts = true, .demands_identity = true}, clock_);
  strict.Confirm();
  EXPECT_EQ(ReasonOf(strict.Begin(For("ann"))->Admit()), "OK");
  EXPECT_EQ(ReasonOf(strict.Begin(For("(nobody)"))->Admit()), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, AnOlderFeatureLevelRejectsTheMetadata) {
  auto older = std::make_shared<metadata::Image>(image());
  older->cluster = metadata::Cluster();
  older->cluster->feature_level = feature::kImpersonation.level - 1;
  Gate gate({.image = [older] { return older; }, .encrypts = true}, clock_);
  gate.Confirm();
  EXPECT_EQ(ReasonOf(gate.Begin(For("ann"))->Admit()), "UNSUPPORTED");
}

TEST_F(ImpersonationTest, TrialModeAuditsAMissingGrantOnce) {
  SetMode(v1::AUTH_MODE_TRIAL);
  Revoke("gateway", Action::kImpersonate, Kind::kUser, "*");
  EXPECT_EQ(Subscribe(For("ann")), "OK");
  EXPECT_EQ(Recheck(), "OK");
  EXPECT_EQ(gate_.audit().totals().would_refuse, 1U);
  EXPECT_EQ(Audited(), "gateway 10.0.0.1 impersonate user \"ann\"");
}

TEST_F(ImpersonationTest, TheClientsQuotaCountsEachClientConnection) {
  v1::SetQuotaRequest request;
  request.set_user("ann");
  request.mutable_quota()->set_connections(1);
  request.mutable_quota()->set_calls_per_second(1);
  ASSERT_EQ(Do(ChangeOf(request)), "OK");
  ASSERT_EQ(Subscribe(For("ann")), "OK");
  EXPECT_EQ(ReasonOf(gate_.Begin(For("ann"))->Admit()), "OK");
  EXPECT_EQ(ReasonOf(gate_.Begin(Relayed({.address = "10.0.0.7:41235", .user = "ann"}))->Admit()), "QUOTA_EXCEEDED");
  for (int i = 0; i < 4; ++i) ASSERT_TRUE(stream_->Throttle(0).ok());
  EXPECT_GT(gate_.quotas().totals().at("ann").slowed, Duration::zero());
  EXPECT_FALSE(gate_.quotas().totals().contains("gateway"));
}

// --- Open streams

TEST_F(ImpersonationTest, RevokingTheKeyEndsAStreamInEveryMode) {
  SetMode(v1::AUTH_MODE_OFF);
  v1::CreateApiKeyRequest create;
  create.set_user("ann");
  for (int i = 0; i < 2; ++i) Do(ChangeOf(create, MakeKey("ann", tls::SecretBytes).kept));
  ASSERT_EQ(Subscribe(For("ann", KeyCredentialId(ann().keys(1)))), "OK");
  for (const char* expected : {"OK", "UNAUTHENTICATED"}) {
    v1::DeleteApiKeyRequest revoke;
    revoke.set_user("ann");
    revoke.set_key_id(ann().keys(0).key_id());
    Do(ChangeOf(revoke));
    EXPECT_EQ(Recheck(), expected);
  }
}

TEST_F(ImpersonationTest, ChangingThePasswordEndsAStream) {
  TokenUntil(0);
  ASSERT_EQ(Subscribe(For("ann", TokenCredentialId(ann()))), "OK");
  TokenUntil(0);
  EXPECT_EQ(Recheck(), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, ANewUserOfTheSameNameDoesNotInheritACertificateLogin) {
  ASSERT_EQ(Subscribe(For("ann", CertificateCredentialId(image(), ann()))), "OK");
  Delete("ann");
  scene_.now_ms += 1;
  Create("ann");
  Allow("ann", Action::kRead, Kind::kTopic, "orders");
  EXPECT_EQ(Recheck(), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, NewCertificateRulesEndACertificateLogin) {
  ASSERT_EQ(Subscribe(For("ann", CertificateCredentialId(image(), ann()))), "OK");
  v1::UpdateAuthRequest request;
  request.mutable_settings()->add_certificate_rules("dns:*.example.org");
  request.mutable_settings()->add_certificate_rules("cn:*");
  ASSERT_EQ(Do(ChangeOf(request, "root")), "OK");
  EXPECT_EQ(Recheck(), "UNAUTHENTICATED");
}

TEST_F(ImpersonationTest, RevokingTheClientsGrantEndsAStream) {
  ASSERT_EQ(Subscribe(For("ann")), "OK");
  Revoke("ann", Action::kRead, Kind::kTopic, "orders");
  EXPECT_EQ(stream_->Recheck().Detail("resource_kind"), "topic");
}

TEST_F(ImpersonationTest, RevokingTheGatewaysGrantOrUserEndsAStream) {
  ASSERT_EQ(Subscribe(For("ann")), "OK");
  Revoke("gateway", Action::kImpersonate, Kind::kUser, "*");
  EXPECT_EQ(Recheck(), "PERMISSION_DENIED");
  Delete("gateway");
  EXPECT_EQ(Recheck(), "UNAUTHENTICATED");
}

}  // namespace
}  // namespace flotilla::security
