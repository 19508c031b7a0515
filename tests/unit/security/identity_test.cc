#include "server/security/identity.h"

#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class IdentityTest : public SecurityScene {
 protected:
  std::string Who(const CallInfo& call_info) {
    const Result<Identity> identity = Identify(image(), call_info);
    return identity.ok() ? identity->principal : ReasonOf(identity);
  }
  std::string KeyOf(const std::string& user) {
    const NewKey key = MakeKey(user, tls::SecretBytes);
    v1::CreateApiKeyRequest request;
    request.set_user(user);
    Do(ChangeOf(request, key.kept));
    return key.text;
  }
};

// The password and salt of the example in RFC 7677; the keys are as Python's hashlib computes them.
TEST(PasswordTest, TheKeysAreThoseOfScram) {
  PasswordKeys keys;
  keys.set_salt("\x5b\x6d\x99\x68\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81");
  keys.set_iterations(4096);
  keys = DeriveKeys("pencil", keys);
  EXPECT_EQ(keys.stored_key().substr(0, 8), "\x58\x6e\x5d\xf2\x83\xe6\xdc\xeb");
  EXPECT_EQ(keys.server_key().substr(0, 8), "\xc1\xf3\xcb\xc1\xc1\x3a\x9d\x35");
}

TEST_F(IdentityTest, AKeyIsReadAsPeopleWriteTheHeaderAndOverTlsOnly) {
  Create("a_b");
  const std::string key = KeyOf("a_b");
  for (const char* scheme : {"Bearer ", "bearer  ", ""}) EXPECT_EQ(Who(Bearing(scheme + key)), "a_b");
  CallInfo plain = Bearing(key);
  plain.encrypted = false;
  EXPECT_EQ(Who(plain), "UNAUTHENTICATED");
}

TEST_F(IdentityTest, EachCharacterOfAKeyOrTokenCounts) {
  for (const std::string& right : {KeyOf("ann"), TokenUntil(1234)}) {
    EXPECT_EQ(Who(Bearing(right)), "ann");
    for (size_t i = 0; i < right.size(); ++i) {
      std::string wrong = right;
      wrong[i] = wrong[i] == '1' ? '2' : '1';
      EXPECT_EQ(Who(Bearing(wrong)), "UNAUTHENTICATED") << wrong;
      EXPECT_EQ(Who(Bearing(right.substr(0, i))), "UNAUTHENTICATED") << i;
    }
  }
}

TEST_F(IdentityTest, NoTokenCanBeMadeForAUserWithoutAPassword) {
  EXPECT_EQ(Who(Bearing(SignToken({.session = session_, .until_ms = 1}, *FindUser(image(), "root")))), "UNAUTHENTICATED");
}

TEST_F(IdentityTest, ANewPasswordEndsTokensAndANamesakeInheritsNoKey) {
  const std::string key = KeyOf("ann");
  const std::string token = TokenUntil(1);
  TokenUntil(1);
  EXPECT_EQ(Who(Bearing(token)), "UNAUTHENTICATED");
  Delete("ann");
  Create("ann");
  EXPECT_EQ(Who(Bearing(key)), "UNAUTHENTICATED");
}

TEST_F(IdentityTest, AWrongKeyFailsEvenWithAValidCertificate) {
  CallInfo both = Ann("");
  both.authorization = "Bearer flk_0_ann";
  EXPECT_EQ(Who(both), "UNAUTHENTICATED");
}

TEST_F(IdentityTest, RulesFindTheNameInACertificate) {
  v1::UpdateAuthRequest request;
  request.mutable_settings()->add_certificate_rules("dns:*.apps.example.org");
  Do(ChangeOf(request, "root"));
  CallInfo call_info = Ann("");
  call_info.certificate = {"cn:root", "dns:root.example.org", "dns:ann.apps.example.org"};
  EXPECT_EQ(Who(call_info), "ann");
  call_info.certificate.pop_back();
  EXPECT_EQ(Who(call_info), "UNAUTHENTICATED");
  for (const char* rule : {"cn:ann", "*", "cn:**", "ip:*"}) EXPECT_FALSE(CheckCertificateRule(rule).ok()) << rule;
}

TEST(HostTest, AHostHasNoPort) {
  EXPECT_EQ(HostOf("ipv4:10.0.0.7:41234"), "10.0.0.7");
  EXPECT_EQ(HostOf("ipv6:%5B::1%5D:41234"), "::1");
  EXPECT_EQ(HostOf("ipv6:[::1]:41234"), "::1");
}

}  // namespace
}  // namespace flotilla::security
