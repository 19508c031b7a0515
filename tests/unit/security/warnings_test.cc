// What users and administrators are told about grants, and the changes that would lock them out.
#include "server/security/warnings.h"

#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

class WarningsTest : public SecurityScene {
 protected:
  WarningsTest() { SetMode(v1::AUTH_MODE_ON); }

  std::vector<std::string> Add(const v1::AddGrantsRequest& request) {
    EXPECT_EQ(Do(ChangeOf(request)), "OK");
    return WarningsOf(image(), request, "root");
  }
  template <typename Request>
  std::vector<std::string> AboutUser(const std::string& user, const std::string& caller) {
    Request request;
    request.set_user(user);
    return WarningsOf(image(), request, caller);
  }
  std::string WhyAnnMayNotReadAllTopics(const std::string& caller) {
    return Explain(image(), "ann", {.action = Action::kRead, .kind = Kind::kTopic, .extent = Extent::kAll}, caller);
  }
  std::string SetRules(const std::vector<std::string>& rules, const CallInfo& call_info, bool force = false) {
    v1::UpdateAuthRequest request;
    request.mutable_settings()->mutable_certificate_rules()->Assign(rules.begin(), rules.end());
    request.set_force(force);
    return ReasonOf(gate_.Begin(call_info)->Authorize(request.SerializeAsString()));
  }
};

TEST_F(WarningsTest, ADenialThatHidesATopicNamesWhoLosesTheNodeCommands) {
  Create("operator");
  Allow("operator", Action::kAlter, Kind::kCluster, "");
  EXPECT_THAT(
      Add(Grants("*", Action::kAdmin, Kind::kTopic, "hr", true)),
      ElementsAre(HasSubstr("administrators, too: \"root\""), AllOf(HasSubstr("node drain"), HasSubstr("from \"operator\", \"root\","))));
}

TEST_F(WarningsTest, OtherDenialsLeaveTheNodeCommandsAlone) {
  EXPECT_THAT(Add(Grants("*", Action::kRead, Kind::kTopic, "hr", true)), ElementsAre(HasSubstr("administrators, too")));
  EXPECT_THAT(Add(Grants("ann", Action::kAdmin, Kind::kTopic, "hr", true)), IsEmpty());
}

TEST_F(WarningsTest, ARoleOrALaterGrantWarnsOfTheSame) {
  EXPECT_THAT(Add(Grants("role:limited", Action::kDescribe, Kind::kTopic, "hr", true)), IsEmpty());
  Create("bob", "limited");
  EXPECT_THAT(Add(Grants("bob", Action::kAdmin, Kind::kCluster, "")), ElementsAre(HasSubstr("from \"bob\",")));
  v1::UpdateUserRequest join;
  join.set_user("root");
  join.add_new_roles("limited");
  Do(ChangeOf(join, std::nullopt));
  EXPECT_THAT(WarningsOf(image(), join, "root"), ElementsAre(HasSubstr("from \"root\",")));
}

TEST_F(WarningsTest, DeletingAndCreatingAUserNameWhatRemains) {
  Create("x");
  Allow("ann", Action::kAlter, Kind::kUser, "x");
  Delete("x");
  const auto grant = HasSubstr("\"ann\" may alter user \"x\"");
  EXPECT_THAT(AboutUser<v1::DeleteUserRequest>("x", "root"), ElementsAre(HasSubstr("cert revoke"), grant));
  EXPECT_THAT(AboutUser<v1::CreateUserRequest>("x", "root"), ElementsAre(grant));
  EXPECT_THAT(AboutUser<v1::CreateUserRequest>("y", "root"), IsEmpty());
  Create("bob");
  EXPECT_THAT(AboutUser<v1::DeleteUserRequest>("x", "bob"), ElementsAre(HasSubstr("cert revoke"), Not(HasSubstr("\"ann\""))));
}

TEST_F(WarningsTest, AGrantDanglesWhileItsTopicOrUserDoesNotExist) {
  const auto dangling = [this](Kind kind, const std::string& name) {
    return IsDangling(image(), *GrantOf(Grants("ann", Action::kRead, kind, name).grants(0)));
  };
  scene_.Create("orders");
  EXPECT_FALSE(dangling(Kind::kTopic, "orders"));
  scene_.Shelve("orders");
  EXPECT_TRUE(dangling(Kind::kTopic, "orders"));
  EXPECT_FALSE(dangling(Kind::kTopic, "orders*"));
  EXPECT_FALSE(dangling(Kind::kUser, "ann"));
  EXPECT_TRUE(dangling(Kind::kUser, "bob"));
  EXPECT_FALSE(dangling(Kind::kGroup, "billing"));
}

TEST_F(WarningsTest, ACheckNamesADeniedTopicOnlyToWhoMaySeeIt) {
  const std::string without_denial = WhyAnnMayNotReadAllTopics("ann");
  Deny("*", Action::kAdmin, Kind::kTopic, "layoffs");
  EXPECT_EQ(WhyAnnMayNotReadAllTopics("ann"), without_denial);
  EXPECT_THAT(WhyAnnMayNotReadAllTopics("root"), HasSubstr("layoffs"));
  Allow("ann", Action::kRead, Kind::kTopic, "*");
  EXPECT_THAT(WhyAnnMayNotReadAllTopics("ann"), AllOf(HasSubstr("a denial"), Not(HasSubstr("layoffs"))));
  Deny("ann", Action::kRead, Kind::kTopic, "payroll");
  EXPECT_THAT(WhyAnnMayNotReadAllTopics("ann"), HasSubstr("payroll"));
}

TEST_F(WarningsTest, CertificateRulesThatUnmapTheCallerAreRefused) {
  const CallInfo root{
      .method = "SecurityService/UpdateAuth", .address = "", .encrypted = true, .certificate = {"cn:root", "dns:ann.example"}};
  EXPECT_EQ(SetRules({"uri:spiffe://example.org/*"}, root), "NO_ADMINISTRATOR");
  EXPECT_EQ(SetRules({"dns:*.example", "cn:*"}, root), "NO_ADMINISTRATOR") << "it would be ann";
  EXPECT_EQ(SetRules({"uri:spiffe://example.org/*", "cn:*"}, root), "OK");
  EXPECT_EQ(SetRules({"uri:spiffe://example.org/*"}, root, true), "OK");
  EXPECT_EQ(SetRules({"cn"}, root), "INVALID_ARGUMENT");
  SetMode(v1::AUTH_MODE_TRIAL);
  EXPECT_EQ(SetRules({"uri:spiffe://example.org/*"}, root), "OK") << "nobody is locked out";
}

}  // namespace
}  // namespace flotilla::security
