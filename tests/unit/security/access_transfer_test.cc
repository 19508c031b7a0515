#include "server/security/access_transfer.h"

#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "server/security/rules.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class AccessTransferTest : public SecurityScene {
 protected:
  static v1::ImportAccessRequest From(const std::string& origin, const std::vector<v1::ExportedSubject>& subjects,
                                      const std::vector<std::string>& deleted = {}) {
    v1::ImportAccessRequest request;
    request.set_origin_cluster_id(origin);
    request.mutable_subjects()->Add(subjects.begin(), subjects.end());
    request.mutable_deleted_subjects()->Add(deleted.begin(), deleted.end());
    return request;
  }
  // "+changed -skipped", or the reason of the error.
  std::string Import(const v1::ImportAccessRequest& request, const std::string& caller = "root") {
    const Result<AccessImport> parsed = ParseAccessImport(request, tls::SecretBytes);
    if (!parsed.ok()) return ReasonOf(parsed);
    const Result<ImportPlan> plan = PlanAccessImport(*parsed, caller, image());
    if (!plan.ok()) return ReasonOf(plan);
    if (!plan->records.empty()) scene_.Replay(plan->records);
    std::string outcome;
    for (const std::string& name : plan->response.changed_subjects()) outcome += "+" + name;
    for (const std::string& name : plan->response.skipped_subjects()) outcome += "-" + name;
    return outcome;
  }
  v1::ExportedSubject Exported(const std::string& name) const { return ExportSubject(*FindSubject(image(), name)); }
  static v1::ExportedSubject Named(const std::string& name) {
    v1::ExportedSubject subject;
    subject.set_subject(name);
    return subject;
  }
  static v1::ExportedSubject BobWithPassword(const std::string& password) {
    Subject bob;
    bob.set_name("bob");
    *bob.mutable_password() = DeriveKeys(password, NewPasswordKeys(tls::SecretBytes));
    return ExportSubject(bob);
  }
};

TEST_F(AccessTransferTest, AnImportedUserHasItsKeysRolesGrantsAndQuota) {
  Allow("role:readers", Action::kRead, Kind::kTopic, "orders*");
  Create("bob", "readers");
  Deny("bob", Action::kRead, Kind::kTopic, "orders-secret");
  const NewKey key = MakeKey("bob", tls::SecretBytes);
  v1::CreateApiKeyRequest create_key;
  create_key.set_user("bob");
  Do(ChangeOf(create_key, key.kept));
  v1::SetQuotaRequest quota;
  quota.set_user("bob");
  quota.mutable_quota()->set_connections(7);
  Do(ChangeOf(quota));
  Subject original = *FindUser(image(), "bob");
  Delete("bob");

  ASSERT_EQ(Import(From("east", {ExportSubject(original)})), "+bob");
  original.set_origin_cluster_id("east");
  EXPECT_EQ(FindUser(image(), "bob")->DebugString(), original.DebugString());
  EXPECT_NE(KeyOf(key.text, *FindUser(image(), "bob")), nullptr);
  EXPECT_EQ(Import(From("east", {Exported("bob")})), "");
}

TEST_F(AccessTransferTest, TokensStayValidUntilThePasswordChanges) {
  v1::ExportedSubject bob = BobWithPassword("first password");
  ASSERT_EQ(Import(From("east", {bob})), "+bob");
  const std::string token = SignToken({.session = session_, .until_ms = 1}, *FindUser(image(), "bob"));
  bob.add_roles("readers");
  ASSERT_EQ(Import(From("east", {bob})), "+bob");
  EXPECT_TRUE(TokenOf(token, *FindUser(image(), "bob")).has_value());
  ASSERT_EQ(Import(From("east", {BobWithPassword("second password")})), "+bob");
  EXPECT_FALSE(TokenOf(token, *FindUser(image(), "bob")).has_value());
}

TEST_F(AccessTransferTest, TheCallerIsNeverChanged) {
  ASSERT_EQ(Import(From("east", {Named("bob")})), "+bob");
  EXPECT_EQ(Import(From("east", {BobWithPassword("a password")}), "bob"), "-bob");
  EXPECT_EQ(Import(From("east", {}, {"bob"}), "bob"), "-bob");
  EXPECT_FALSE(Exported("bob").has_password());
}

TEST_F(AccessTransferTest, OnlySubjectsOfTheSameOriginAreDeleted) {
  ASSERT_EQ(Import(From("east", {Named("bob")})), "+bob");
  EXPECT_EQ(Import(From("west", {}, {"bob", "ann", "nobody"})), "-bob-ann");
  EXPECT_EQ(Import(From("east", {}, {"bob"})), "+bob");
  EXPECT_EQ(FindUser(image(), "bob"), nullptr);
}

TEST_F(AccessTransferTest, ARestoreKeepsExistingSubjects) {
  v1::ImportAccessRequest request = From("east", {Named("ann"), Named("bob")});
  request.set_keep_existing(true);
  EXPECT_EQ(Import(request), "+bob-ann");
  EXPECT_EQ(Exported("ann").origin_cluster_id(), "");
}

TEST_F(AccessTransferTest, TheLastAdministratorStays) {
  ASSERT_EQ(SetMode(v1::AUTH_MODE_ON), "OK");
  EXPECT_EQ(Import(From("east", {Named("root")}), "ann"), "NO_ADMINISTRATOR");
}

TEST_F(AccessTransferTest, MalformedSubjectsAreRejected) {
  std::vector<v1::ExportedSubject> subjects(7, BobWithPassword("a password"));
  subjects[0].set_subject("(nobody)");
  subjects[1].set_subject("role:bob");
  subjects[2].mutable_password()->set_iterations(1'000'000'000);
  subjects[3].mutable_password()->clear_stored_key();
  subjects[4].add_keys()->set_key_id("00000000");
  subjects[5].add_grants();
  subjects[6].add_roles("a b");
  for (const v1::ExportedSubject& subject : subjects)
    EXPECT_EQ(Import(From("east", {subject})), "INVALID_ARGUMENT") << subject.DebugString();
  EXPECT_EQ(Import(From("", {Named("bob")})), "INVALID_ARGUMENT");
  EXPECT_EQ(Import(From("east", {Named("bob")}, {"bob"})), "INVALID_ARGUMENT");
  EXPECT_EQ(Import(From("east", {}, std::vector<std::string>(101, "bob"))), "LIMIT_EXCEEDED");
}

TEST_F(AccessTransferTest, TheFingerprintChangesOnlyWithASubject) {
  const std::string before = AccessFingerprint(image());
  scene_.Create("orders");
  EXPECT_EQ(AccessFingerprint(image()), before);
  Allow("ann", Action::kRead, Kind::kTopic, "orders");
  EXPECT_NE(AccessFingerprint(image()), before);
}

TEST_F(AccessTransferTest, BothCallsNeedTlsAndTheAuditLogGetsOnlyNames) {
  for (const char* method : {"SecurityService/ExportAccess", "SecurityService/ImportAccess"}) {
    EXPECT_EQ(ReasonOf(gate_.Begin({.method = method, .address = ""})->Admit()), "UNAUTHENTICATED");
  }
  const std::string request = From("east", {BobWithPassword("a password")}).SerializeAsString();
  EXPECT_EQ(TextOf(*FindRule("SecurityService/ImportAccess"), request).text, R"(origin_cluster_id: "east" subjects { subject: "bob" })");
}

}  // namespace
}  // namespace flotilla::security
