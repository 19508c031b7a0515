// Where Kafka's ACLs and SCRAM credentials meet Flotilla's own grants and passwords. tests/kafka compares the rest with a real Kafka.
#include <gmock/gmock.h>

#include <string>

#include "server/security/access_transfer.h"
#include "server/security/hashed_passwords.h"
#include "server/security/rules.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class KafkaAclsTest : public SecurityScene {
 protected:
  std::string AddAcl(const std::string& subject, Action operation, Kind kind, const std::string& name, bool deny = false) {
    v1::AddGrantsRequest request = Grants(subject, operation, kind, name, deny);
    request.mutable_grants(0)->set_kafka(true);
    return Do(ChangeOf(request));
  }
  bool MayCall(const std::string& user, const std::string& method, const google::protobuf::Message& request) const {
    const Result<std::set<Need>> needs = NeedsOf(image(), *FindRule(method), request.SerializeAsString());
    return std::ranges::all_of(*needs, [&](const Need& need) { return Judge(image(), user, need).allowed; });
  }
  static v1::UpdateUserRequest Sha512Of(std::string_view password) {
    v1::UpdateUserRequest request;
    request.set_user("ann");
    v1::ScramCredential& credential = *request.add_scram_credentials();
    credential.set_mechanism(v1::SCRAM_MECHANISM_SHA_512);
    credential.set_iterations(4096);
    credential.set_salt("pepper");
    if (!password.empty()) credential.set_salted_password(tls::StretchPassword(tls::Hash::kSha512, password, "pepper", 4096));
    return request;
  }
  bool LogsIn(std::string_view password) const {
    const PasswordKeys& keys = FindUser(image(), "ann")->password();
    return HasStoredKey(keys, DeriveStoredKey(password, keys));
  }
};

TEST_F(KafkaAclsTest, ADeniedListOfGrantsAsksForDescribeWhichSuffices) {
  const Result<std::set<Need>> needs = NeedsOf(image(), *FindRule("SecurityService/ListGrants"), v1::ListGrantsRequest());
  ASSERT_EQ(needs->size(), 1U);
  EXPECT_EQ(Describe(*needs->begin()), "describe the cluster");
}

TEST_F(KafkaAclsTest, AllOnTheClusterMakesNoAdministrator) {
  ASSERT_EQ(AddAcl("ann", Action::kAdmin, Kind::kCluster, ""), "OK");
  EXPECT_FALSE(IsAdministrator(image(), "ann"));
  EXPECT_FALSE(MayCall("ann", "SecurityService/ExportAccess", v1::ExportAccessRequest()));
  EXPECT_FALSE(Judge(image(), "ann", {.action = Action::kRead, .kind = Kind::kPath, .name = "/locks"}).allowed);
  EXPECT_TRUE(MayCall("ann", "SecurityService/AddGrants", v1::AddGrantsRequest()));
}

TEST_F(KafkaAclsTest, NoDenialLocksOutAnAdministrator) {
  ASSERT_EQ(AddAcl("*", Action::kAdmin, Kind::kCluster, "", true), "OK");
  EXPECT_TRUE(MayCall("root", "SecurityService/RemoveGrants", v1::RemoveGrantsRequest()));
}

TEST_F(KafkaAclsTest, CreateOnTheClusterOverridesAnAclButNotOneOfFlotillasDenials) {
  const Need create{.action = Action::kCreate, .kind = Kind::kTopic, .name = "orders", .kafka = {.on_cluster = Action::kCreate}};
  AddAcl("ann", Action::kCreate, Kind::kCluster, "");
  AddAcl("ann", Action::kCreate, Kind::kTopic, "orders", true);
  EXPECT_TRUE(Judge(image(), "ann", create).allowed);
  Deny("*", Action::kCreate, Kind::kTopic, "ord*");
  EXPECT_FALSE(Judge(image(), "ann", create).allowed);
}

TEST_F(KafkaAclsTest, DenyingDescribeDeniesEverythingThatNeedsACoordinator) {
  for (const Kind kind : {Kind::kGroup, Kind::kTransactionalId, Kind::kTopic}) {
    const Need need{.action = kind == Kind::kGroup ? Action::kRead : Action::kWrite, .kind = kind, .name = "billing"};
    AddAcl("ann", Action::kAdmin, kind, "billing");
    EXPECT_TRUE(Judge(image(), "ann", need).allowed);
    AddAcl("ann", Action::kDescribe, kind, "billing", true);
    EXPECT_EQ(Judge(image(), "ann", need).allowed, kind == Kind::kTopic);
  }
}

TEST_F(KafkaAclsTest, AnAclAndAGrantOfTheSameWordsAreRevokedSeparately) {
  AddAcl("ann", Action::kRead, Kind::kTopic, "orders");
  EXPECT_EQ(Revoke("ann", Action::kRead, Kind::kTopic, "orders"), "GRANT_NOT_FOUND");
  Allow("ann", Action::kRead, Kind::kTopic, "orders");
  EXPECT_EQ(Revoke("ann", Action::kRead, Kind::kTopic, "orders"), "OK");
  ASSERT_EQ(ExportSubject(*FindUser(image(), "ann")).grants_size(), 1);
  EXPECT_TRUE(ExportSubject(*FindUser(image(), "ann")).grants(0).kafka());
}

TEST_F(KafkaAclsTest, NeitherKindOfGrantTakesTheOthersWords) {
  EXPECT_EQ(Allow("ann", Action::kAlterConfigs, Kind::kTopic, "orders"), "INVALID_ARGUMENT");
  EXPECT_EQ(AddAcl("ann", Action::kRead, Kind::kPath, "/locks"), "INVALID_ARGUMENT");
}

TEST_F(KafkaAclsTest, ASha512CredentialAloneIsAPasswordUntilItIsDeleted) {
  ASSERT_EQ(Do(ChangeOf(Sha512Of("correct horse"), NewPasswordKeys(tls::SecretBytes))), "OK");
  EXPECT_TRUE(LogsIn("correct horse"));
  EXPECT_FALSE(LogsIn("battery staple"));
  Subject imported;
  ASSERT_TRUE(ImportPassword(ExportSubject(*FindUser(image(), "ann")), tls::SecretBytes, &imported).ok());
  EXPECT_TRUE(HasStoredKey(imported.password(), DeriveStoredKey("correct horse", imported.password())));
  ASSERT_EQ(Do(ChangeOf(Sha512Of(""), NewPasswordKeys(tls::SecretBytes))), "OK");
  EXPECT_FALSE(FindUser(image(), "ann")->has_password());
}

TEST_F(KafkaAclsTest, TheAuditLogGetsNoSaltedPassword) {
  const RequestText told = TextOf(*FindRule("SecurityService/UpdateUser"), Sha512Of("correct horse").SerializeAsString());
  EXPECT_TRUE(told.had_password);
  EXPECT_THAT(told.text, testing::EndsWith("iterations: 4096 salted_password: \"(secret)\" }"));
}

}  // namespace
}  // namespace flotilla::security
