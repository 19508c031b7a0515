// What logins store, and when it ends. tests/cluster/security/providers_test.py has the checks of a token.
#include "server/security/provider_users.h"

#include <gmock/gmock.h>

#include "server/security/access_transfer.h"
#include "server/security/identity.h"
#include "server/security/impersonation.h"
#include "server/security/limits.h"
#include "server/security/providers.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class ProviderUsersTest : public SecurityScene {
 protected:
  ProviderUsersTest() { CHECK_EQ(SetRules({"readers", "writers"}), "OK"); }

  std::string Apply(const Result<std::vector<metadata::Record>>& records) {
    if (records.ok() && !records->empty()) scene_.Replay(*records);
    return ReasonOf(records);
  }
  std::string SetRules(const std::vector<std::string>& roles, const std::string& name = "corp") {
    Provider provider;
    provider.set_name(name);
    provider.set_issuer(name);
    for (const std::string& role : roles) provider.add_role_rules()->set_role(role);
    return Apply(DecideProvider(image(), provider, /*replace=*/true, now_ms_));
  }
  UserEnrollment LoginOf(const std::string& name, const std::string& role, int64_t issued_at_ms = 1) const {
    UserEnrollment login;
    login.set_user("corp/" + name);
    login.add_roles("role:" + role);
    login.set_subject(name);
    login.set_provider_epoch(FindProvider(image(), "corp")->epoch());
    login.set_issued_at_ms(issued_at_ms);
    return login;
  }
  std::string Enroll(const UserEnrollment& login) {
    return Apply(DecideEnrollment(image(), login, NewTokenKey(tls::SecretBytes), now_ms_));
  }
  std::string TokenFor(const std::string& name) const { return SignToken({.session = session_, .until_ms = 1}, *FindUser(image(), name)); }
  std::string TokenFor(const UserEnrollment& login) const {
    return SignToken({.session = session_, .until_ms = limits::kDayMs, .roles = RolesOf(image(), login)}, *FindUser(image(), login.user()));
  }
  std::string PrincipalFor(const std::string& token) const {
    const Result<Identity> identity = Identify(image(), Bearing(token));
    return identity.ok() ? identity->principal : ReasonOf(identity);
  }
  bool Accepts(const std::string& token) const { return Identify(image(), Bearing(token)).ok(); }

  int64_t now_ms_ = 1000;
};

TEST_F(ProviderUsersTest, EachTokenAndCredentialKeepsItsOwnRoles) {
  UserEnrollment plain = LoginOf("ann", "readers");
  plain.clear_roles();
  const std::vector<UserEnrollment> logins = {plain, LoginOf("ann", "writers"), LoginOf("ann", "readers")};
  std::vector<std::string> tokens;
  for (const UserEnrollment& login : logins) {
    Enroll(login);
    tokens.push_back(TokenFor(login));
  }
  const std::vector<std::string> principals = {"corp/ann ", "corp/ann role:writers", "corp/ann role:readers"};
  Allow("role:writers", Action::kWrite, Kind::kTopic, "t");
  for (size_t i = 0; i < logins.size(); ++i) {
    const std::string id = TokenCredentialId(*FindUser(image(), "corp/ann"), RolesOf(image(), logins[i]));
    EXPECT_LE(id.size(), limits::kCredentialIdBytesMax);
    EXPECT_EQ(PrincipalFor(tokens[i]), principals[i]);
    EXPECT_EQ(*IdentifyGatewayClient(image(), {.address = "", .user = "corp/ann", .credential_id = id}), principals[i]);
    EXPECT_EQ(Judge(image(), principals[i], {.action = Action::kWrite, .kind = Kind::kTopic, .name = "t"}).allowed, i == 1);
  }
}

TEST_F(ProviderUsersTest, AllTokensOfAUserShareItsQuota) {
  v1::SetQuotaRequest request;
  request.set_user("corp/ann");
  request.mutable_quota()->set_connections(1);
  Do(ChangeOf(request));
  std::vector<std::unique_ptr<CallContext>> calls;
  for (const char* role : {"writers", "readers"}) {
    Enroll(LoginOf("ann", role));
    CallInfo call = Bearing(TokenFor(LoginOf("ann", role)));
    call.address = role;
    calls.push_back(gate_.Begin(call));
  }
  EXPECT_EQ(ReasonOf(calls[0]->Admit()), "OK");
  EXPECT_EQ(ReasonOf(calls[1]->Admit()), "QUOTA_EXCEEDED");
}

TEST_F(ProviderUsersTest, TheRolesOfATokenCannotBeChangedOrLeftOut) {
  for (const char* role : {"writers", "readers"}) Enroll(LoginOf("ann", role));
  const std::string token = TokenFor(LoginOf("ann", "readers"));
  const size_t roles_at = token.find(EncodeRoles(2), 52);
  for (const std::string& roles : {EncodeRoles(1), EncodeRoles(3), EncodeRoles(6), std::string(), std::string("2")}) {
    EXPECT_EQ(PrincipalFor(std::string(token).replace(roles_at, 16, roles)), "UNAUTHENTICATED") << roles;
  }
}

TEST_F(ProviderUsersTest, RemovingARuleEndsATokenWithItsRoleThatIsNotTheNewest) {
  Enroll(LoginOf("ann", "writers", 10));
  const std::string token = TokenFor(LoginOf("ann", "writers"));
  Enroll(LoginOf("ann", "readers", 20));
  SetRules({"readers"});
  EXPECT_FALSE(Accepts(token));
}

TEST_F(ProviderUsersTest, TooManyRolesOverTimeEndTheEarlierTokens) {
  Enroll(LoginOf("ann", "first"));
  const std::string token = TokenFor(LoginOf("ann", "first"));
  for (size_t i = 1; i < limits::kTokenRolesMax; ++i) Enroll(LoginOf("ann", std::to_string(i)));
  EXPECT_EQ(PrincipalFor(token), "corp/ann role:first");
  EXPECT_EQ(PrincipalFor(TokenFor(LoginOf("ann", "63"))), "corp/ann role:63");
  Enroll(LoginOf("ann", "last"));
  EXPECT_FALSE(Accepts(token));
  EXPECT_EQ(PrincipalFor(TokenFor(LoginOf("ann", "last"))), "corp/ann role:last");
}

TEST_F(ProviderUsersTest, StrangersEvictOnlyEachOtherAndLockNobodyOut) {
  SetRules({}, "public");
  const auto without_role = [this](const std::string& user) {
    UserEnrollment login;
    login.set_user(user);
    login.set_provider_epoch(FindProvider(image(), ProviderNameOf(user))->epoch());
    return login;
  };
  Enroll(LoginOf("staff", "readers"));
  for (const char* user : {"corp/guest", "public/granted"}) Enroll(without_role(user));
  Allow("public/granted", Action::kRead, Kind::kTopic, "own");
  EXPECT_FALSE(IsCrowded(image()));
  for (size_t i = 0; i < limits::kSubjectsMax; ++i, ++now_ms_) ASSERT_EQ(Enroll(without_role("public/" + std::to_string(i))), "OK");
  EXPECT_TRUE(IsCrowded(image()));
  EXPECT_LE(image().subjects.size(), limits::kSubjectsByLoginMax);
  EXPECT_EQ(Enroll(LoginOf("new", "readers")), "OK");
  EXPECT_EQ(FindUser(image(), "public/0"), nullptr);
  for (const char* user : {"corp/staff", "corp/guest", "public/granted", "public/9999"})
    EXPECT_NE(FindUser(image(), user), nullptr) << user;
  EXPECT_EQ(ReasonOf(Permit(image(), "public/0 ", {})), "OVERLOADED");  // its calls in flight are retried

  Apply(RevokeLogins(image(), *FindProvider(image(), "public"), [](const Subject&) { return true; }));
  EXPECT_EQ(UsersOf(image(), "public").size(), 1U);
}

TEST_F(ProviderUsersTest, AProviderOfAnEarlierVersionWarnsOfBoundTokensUntilAnAdministratorChooses) {
  v1::IdentityProvider wanted;
  wanted.set_issuer("https://example.org");
  wanted.set_audience("flotilla");
  for (const auto& [name, warns] : {std::pair("corp", true), std::pair("new", false)}) {
    wanted.set_name(name);
    const Provider provider = *ProviderOf(image(), wanted);
    EXPECT_EQ(provider.bound_tokens(), warns ? v1::BOUND_TOKENS_UNSPECIFIED : v1::BOUND_TOKENS_REFUSE);
    EXPECT_THAT(ProviderWarnings(image(), provider), testing::Contains(testing::HasSubstr("--bound-tokens")).Times(warns ? 1 : 0));
  }
}

TEST_F(ProviderUsersTest, AnOlderTokenDoesNotReplaceTheStoredRoles) {
  Enroll(LoginOf("ann", "writers", 10));
  const std::string token = TokenFor("corp/ann");
  Enroll(LoginOf("ann", "readers", 20));
  EXPECT_TRUE(IsEnrolled(image(), LoginOf("ann", "writers", 10)));
  Enroll(LoginOf("ann", "writers", 10));
  EXPECT_THAT(FindUser(image(), "corp/ann")->roles(), testing::ElementsAre("role:readers"));
  EXPECT_TRUE(Accepts(token));
}

TEST_F(ProviderUsersTest, ARepeatedLoginWritesOnceADay) {
  Enroll(LoginOf("ann", "readers"));
  EXPECT_EQ(DecideEnrollment(image(), LoginOf("ann", "readers", 2), "key", now_ms_ + limits::kDayMs)->size(), 0U);
  EXPECT_EQ(DecideEnrollment(image(), LoginOf("ann", "readers", 2), "key", now_ms_ + limits::kDayMs + 1)->size(), 1U);
}

TEST_F(ProviderUsersTest, OnlyRemovingARuleOfItsRoleEndsAUsersSessionsAndLoginsInFlight) {
  const UserEnrollment login = LoginOf("ann", "writers");
  Enroll(login);
  Allow("corp/ann", Action::kRead, Kind::kTopic, "own");
  const std::string token = TokenFor("corp/ann");
  SetRules({"readers", "writers", "more"});
  EXPECT_TRUE(Accepts(token));
  SetRules({"writers"});
  EXPECT_TRUE(Accepts(token));
  SetRules({"readers"});
  EXPECT_FALSE(Accepts(token));
  EXPECT_EQ(Enroll(login), "OVERLOADED");
  EXPECT_THAT(FindUser(image(), "corp/ann")->roles(), testing::IsEmpty());
  EXPECT_FALSE(Accepts(TokenFor("corp/ann")));  // signed with the empty key
}

TEST_F(ProviderUsersTest, ARevocationDoesNotLetAnOlderTokenBringBackARole) {
  Enroll(LoginOf("ann", "readers", 20));
  SetRules({"writers"});
  Enroll(LoginOf("ann", "writers", 10));
  EXPECT_TRUE(IsEnrolled(image(), LoginOf("ann", "writers", 10)));
  EXPECT_THAT(FindUser(image(), "corp/ann")->roles(), testing::IsEmpty());
}

TEST_F(ProviderUsersTest, AnIdleUserIsDeletedUnlessItHasGrants) {
  for (const char* name : {"idle", "granted"}) Enroll(LoginOf(name, "readers"));
  Allow("corp/granted", Action::kRead, Kind::kTopic, "own");
  now_ms_ += limits::kProviderUserIdleMs + 1;
  Enroll(LoginOf("active", "readers"));
  Apply(ExpireLogins(image(), now_ms_));
  EXPECT_EQ(FindUser(image(), "corp/idle"), nullptr);
  EXPECT_TRUE(IsEnrolled(image(), LoginOf("active", "readers")));
  UserEnrollment namesake = LoginOf("granted", "readers");
  namesake.set_subject("somebody else");
  EXPECT_EQ(Enroll(namesake), "UNAUTHENTICATED");
}

TEST_F(ProviderUsersTest, NoCertificateMapsToItAndItIsNotTheLastAdministrator) {
  Allow("role:admins", Action::kAdmin, Kind::kCluster, "");
  Enroll(LoginOf("ann", "admins"));
  SetMode(v1::AUTH_MODE_ON);
  EXPECT_EQ(UserOfCertificate(image(), {"cn:corp/ann"}), nullptr);
  EXPECT_TRUE(IsAdministrator(image(), "corp/ann"));
  EXPECT_EQ(Delete("root"), "NO_ADMINISTRATOR");
}

TEST_F(ProviderUsersTest, AnExportHasItsGrantsAndSubjectAndDoesNotChangeWithLogins) {
  Allow("corp/ann", Action::kRead, Kind::kTopic, "own");
  Enroll(LoginOf("ann", "writers"));
  const std::string fingerprint = AccessFingerprint(image());
  for (const char* name : {"ann", "bob"}) Enroll(LoginOf(name, "readers"));
  EXPECT_EQ(AccessFingerprint(image()), fingerprint);

  const std::string token = TokenFor("corp/ann");
  v1::ImportAccessRequest request;
  request.set_origin_cluster_id("east");
  (*request.add_subjects() = ExportSubject(*FindUser(image(), "corp/ann"))).mutable_grants(0)->set_name("other");
  Apply(PlanAccessImport(*ParseAccessImport(request, tls::SecretBytes), "root", image())->records);
  EXPECT_EQ(FindUser(image(), "corp/ann")->grants(0).name(), "other");
  EXPECT_TRUE(Accepts(token));
  EXPECT_TRUE(IsEnrolled(image(), LoginOf("ann", "readers")));

  Delete("corp/ann");
  Apply(PlanAccessImport(*ParseAccessImport(request, tls::SecretBytes), "root", image())->records);
  UserEnrollment namesake = LoginOf("ann", "readers");
  namesake.set_subject("somebody else");
  EXPECT_EQ(Enroll(namesake), "UNAUTHENTICATED");
  EXPECT_EQ(Enroll(LoginOf("ann", "readers")), "OK");
}

TEST_F(ProviderUsersTest, OnlyANameThatALoginCanHaveGetsGrants) {
  EXPECT_EQ(Allow("corp/J%C3%B6rg", Action::kRead, Kind::kTopic, "t"), "OK");
  for (const char* name : {"corp/J%c3%b6rg", "corp/a%", "corp/a b", "corp/", "other/ann"}) {
    EXPECT_NE(Allow(name, Action::kRead, Kind::kTopic, "t"), "OK") << name;
  }
}

TEST(ProviderUrlTest, OnlyHttpsAndLoopbackAreSecure) {
  for (const char* url : {"https://sso.example.org/realms/corp", "http://localhost:8080", "http://127.0.0.1/x", "http://[::1]:1"}) {
    EXPECT_TRUE(oidc::IsSecureUrl(url)) << url;
  }
  for (const char* url : {"http://sso.example.org", "http://localhost.example.org", "http://localhost:80@example.org", "https://",
                          "file:///keys", "javascript:x", "https://a b", "https://a\nb"}) {
    EXPECT_FALSE(oidc::IsSecureUrl(url)) << url;
  }
}

}  // namespace
}  // namespace flotilla::security
