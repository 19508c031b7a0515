// Certificates that we make, as others see them.
#include "storage/tls/issue.h"

#include <gmock/gmock.h>

#include "storage/tls/certificate.h"

namespace flotilla::tls {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr int64_t kNow = 1'800'000'000;  // 2027-01-15
constexpr int64_t kDay = int64_t{24} * 60 * 60;

Certificate Only(const Issued& issued) { return ParseCertificates(issued.certificate)->front(); }

class IssueTest : public testing::Test {
 protected:
  const Issued authority_ = MakeAuthority("orders", {.now_s = kNow, .days = 100});
};

TEST_F(IssueTest, ANodeIsForServersAndClientsAndCarriesTheSharedName) {
  const Result<Issued> issued =
      MakeCertificate(authority_, {.name = "n1", .is_node = true, .hosts = {"10.0.0.1", "::1", "n1"}}, {kNow, 50});
  ASSERT_TRUE(issued.ok()) << issued.status();
  const Certificate node = Only(*issued);
  EXPECT_EQ(node.name, "n1");
  EXPECT_EQ(node.issuer, "orders");
  EXPECT_THAT(node.hosts, ElementsAre("flotilla.internal", "n1", "10.0.0.1", "::1"));
  EXPECT_TRUE(node.IsNode() && node.for_servers && node.for_clients && !node.is_authority);
  EXPECT_EQ(node.end_s, kNow + 50 * kDay);
  EXPECT_LT(node.begin_s, kNow);
  EXPECT_TRUE(CheckKey(issued->certificate, issued->key).ok());
  EXPECT_TRUE(CheckIssuer(issued->certificate, authority_.certificate).ok());
}

TEST_F(IssueTest, AClientIsNoNodeAndNoServer) {
  const Certificate client = Only(*MakeCertificate(authority_, {.name = "app"}, {kNow, 50}));
  EXPECT_TRUE(client.for_clients);
  EXPECT_FALSE(client.IsNode() || client.for_servers || client.is_authority);
}

TEST_F(IssueTest, NothingOutlivesItsAuthority) {
  EXPECT_TRUE(Only(authority_).is_authority);
  EXPECT_EQ(Only(*MakeCertificate(authority_, {.name = "app"}, {kNow, 3650})).end_s, kNow + 100 * kDay);
  const Result<Issued> late = MakeCertificate(authority_, {.name = "app"}, {kNow + 100 * kDay, 1});
  EXPECT_THAT(std::string(late.status().message()), HasSubstr("the CA certificate 'orders' expired on 2027-04-25; make a new one"));
}

TEST_F(IssueTest, KeysAndAuthoritiesOfOthersDoNotFit) {
  const Issued stranger = MakeAuthority("stranger", {kNow, 100});
  const Issued app = *MakeCertificate(authority_, {.name = "app"}, {kNow, 50});
  EXPECT_THAT(std::string(CheckKey(app.certificate, stranger.key).message()), HasSubstr("is the key of another certificate"));
  EXPECT_THAT(std::string(CheckKey(app.certificate, app.certificate).message()), HasSubstr("holds no private key"));
  EXPECT_THAT(std::string(CheckIssuer(app.certificate, stranger.certificate).message()), HasSubstr("was not issued by that CA"));
  // During a CA rotation the file has both.
  EXPECT_TRUE(CheckIssuer(app.certificate, stranger.certificate + authority_.certificate).ok());
  EXPECT_FALSE(MakeCertificate(app, {.name = "x"}, {kNow, 1}).ok());
}

TEST_F(IssueTest, NamesAndAddressesAreChecked) {
  for (const char* good : {"n1", "node-1.example.org", "a_b"}) EXPECT_TRUE(CheckName(good).ok()) << good;
  for (const char* bad : {"", "../n1", "a b", ".n", "-n", "a/b"}) EXPECT_FALSE(CheckName(bad).ok()) << bad;
  for (const char* good : {"10.0.0.1", "fe80::1", "n1.example.org", "*.example.org"}) EXPECT_TRUE(CheckHost(good).ok()) << good;
  for (const char* bad : {"", "a b", "n1,DNS:evil", "https://n1"}) EXPECT_FALSE(CheckHost(bad).ok()) << bad;
  EXPECT_THAT(std::string(CheckHost("10.0.0.1:9650").message()), HasSubstr("without a port"));
}

TEST(ParseCertificatesTest, TextWithoutACertificateIsAnError) {
  EXPECT_THAT(std::string(ParseCertificates("").status().message()), HasSubstr("holds no certificate"));
  const std::string whole = MakeAuthority("a", {kNow, 1}).certificate;
  EXPECT_THAT(std::string(ParseCertificates(whole + whole.substr(0, 200)).status().message()), HasSubstr("is the file truncated?"));
}

}  // namespace
}  // namespace flotilla::tls
