#include "server/feature_levels.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class PermissionTest : public SecurityScene {
 protected:
  bool May(Action action, const std::string& topic, Extent extent = Extent::kOne, const std::string& user = "ann") {
    return Judge(image(), user, {.action = action, .kind = Kind::kTopic, .name = topic, .extent = extent}).allowed;
  }
};

TEST_F(PermissionTest, AGrantAllowsItsActionAndDescribingOnItsResourceAlone) {
  Allow("ann", Action::kRead, Kind::kTopic, "orders");
  Allow("ann", Action::kAdmin, Kind::kGroup, "*");
  EXPECT_TRUE(May(Action::kRead, "orders"));
  EXPECT_TRUE(May(Action::kDescribe, "orders"));
  EXPECT_FALSE(May(Action::kWrite, "orders"));
  EXPECT_FALSE(May(Action::kRead, "orders2"));
  EXPECT_FALSE(May(Action::kRead, "orders", Extent::kAll));
  EXPECT_TRUE(May(Action::kRead, "", Extent::kSome));
}

TEST_F(PermissionTest, ADenialWinsWhoeverHasItAndWhereverItStands) {
  Deny("role:limited", Action::kRead, Kind::kTopic, "pay*");
  Create("bob", "limited");
  Allow("bob", Action::kAdmin, Kind::kCluster, "");
  Allow("*", Action::kRead, Kind::kTopic, "payroll");
  EXPECT_FALSE(May(Action::kRead, "payroll", Extent::kOne, "bob"));
  EXPECT_TRUE(May(Action::kWrite, "payroll", Extent::kOne, "bob"));
  EXPECT_TRUE(May(Action::kRead, "payroll"));
}

TEST_F(PermissionTest, OneDeniedTopicSpoilsAPrefixThatCoversIt) {
  Allow("ann", Action::kRead, Kind::kTopic, "shop.*");
  Deny("ann", Action::kRead, Kind::kTopic, "shop.cards");
  EXPECT_FALSE(May(Action::kRead, "shop.", Extent::kAll));
  EXPECT_TRUE(May(Action::kRead, "shop.o", Extent::kAll));
  EXPECT_TRUE(May(Action::kRead, "shop.", Extent::kSome));
}

TEST_F(PermissionTest, GrantsForAllUsersExcludeAnonymousCallersAndRoles) {
  Allow("*", Action::kRead, Kind::kTopic, "*");
  Allow("role:r", Action::kRead, Kind::kTopic, "*");
  for (const char* name : {"(nobody)", "*", "role:r", "eve", ""}) EXPECT_FALSE(May(Action::kRead, "t", Extent::kOne, name)) << name;
}

TEST_F(PermissionTest, ADenialByIdRevealsNeitherTheNameNorWhetherTheTopicExists) {
  scene_.Create("payroll");
  const std::string id = scene_.topic("payroll").id.ToString();
  const auto refusal = [&] { return Permit(image(), "ann", NeedsOf(image(), Action::kRead, {.name = "", .id = id}).at(0)).ToString(); };
  const std::string existing = refusal();
  EXPECT_THAT(existing, ::testing::HasSubstr("PERMISSION_DENIED"));
  scene_.Delete("payroll");
  EXPECT_EQ(refusal(), existing);
}

TEST_F(PermissionTest, ANameThatIsAllowedDoesNotCoverTheIdOfAnotherTopic) {
  scene_.Create("payroll");
  const std::string id = scene_.topic("payroll").id.ToString();
  scene_.Shelve("payroll");
  EXPECT_EQ(NeedsOf(image(), Action::kRead, {.name = "orders", .id = id}).back().name, "payroll");
}

TEST_F(PermissionTest, NobodyIsLockedOutUnlessItIsForcedAndAResetUndoesThat) {
  EXPECT_EQ(SetMode(v1::AUTH_MODE_ON, "ann"), "NO_ADMINISTRATOR");
  EXPECT_EQ(SetMode(v1::AUTH_MODE_ON), "OK");
  EXPECT_EQ(Delete("root"), "NO_ADMINISTRATOR");
  EXPECT_EQ(Revoke("root", Action::kAdmin, Kind::kCluster, ""), "NO_ADMINISTRATOR");
  v1::AddGrantsRequest nothing = Grants("*", Action::kAdmin, Kind::kCluster, "", true);
  EXPECT_EQ(Do(ChangeOf(nothing)), "NO_ADMINISTRATOR");
  nothing.set_force(true);
  EXPECT_EQ(Do(ChangeOf(nothing)), "OK");
  EXPECT_TRUE(Administrators(image()).empty());
  Do(AdminReset(MakeKey("admin", tls::SecretBytes).kept));
  EXPECT_THAT(Administrators(image()), ::testing::ElementsAre("admin", "root"));
}

TEST_F(PermissionTest, MistakesAreRefusedInsteadOfDoingNothing) {
  EXPECT_EQ(Revoke("ann", Action::kRead, Kind::kTopic, "orders"), "GRANT_NOT_FOUND");
  EXPECT_EQ(Allow("anne", Action::kRead, Kind::kTopic, "orders"), "USER_NOT_FOUND");
  EXPECT_EQ(Deny("ann", Action::kRead, Kind::kTopic, "a, b"), "INVALID_ARGUMENT");
  EXPECT_EQ(Create("bob", "readres"), "GRANT_NOT_FOUND");
  EXPECT_EQ(Create("ann"), "USER_EXISTS");
  for (const char* name : {"", "*", "role:x", "(node)", "a\nb"}) EXPECT_EQ(Create(name), "INVALID_ARGUMENT") << name;
}

TEST_F(PermissionTest, ASnapshotHasTheModeAndTheGrants) {
  SetMode(v1::AUTH_MODE_ON);
  const auto restored = metadata::DecodeImage(metadata::EncodeImage(image()), metadata::kSupportedFeatures);
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(ModeOf(**restored), Mode::kOn);
  EXPECT_THAT(Administrators(**restored), ::testing::ElementsAre("root"));
}

TEST_F(PermissionTest, NothingIsWrittenThatAnOlderNodeCouldNotRead) {
  metadata::Image older = image();
  older.cluster->feature_level = feature::kAccessControl.level - 1;
  EXPECT_EQ(ReasonOf(DecideAccessChange(ChangeOf(Grants("ann", Action::kRead, Kind::kTopic, "t")), older, {})), "UNSUPPORTED");
}

}  // namespace
}  // namespace flotilla::security
