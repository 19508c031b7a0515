// Chains as other people's authorities make them: with intermediates, short keys and old digests.
#include <gmock/gmock.h>
#include <openssl/rsa.h>
#include <sys/stat.h>

#include <fstream>

#include "storage/tls/key_files.h"
#include "storage/tls/key_watch.h"
#include "storage/tls/openssl.h"
#include "storage/tls/revocation.h"
#include "tests/support/scratch_directory.h"

namespace flotilla::tls {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr int64_t kToday = 1'800'000'000;
constexpr int64_t kOneDay = int64_t{24} * 60 * 60;

struct Wish {
  const char* name = "n1";
  bool authority = false;
  int days = 400;
  unsigned rsa_bits = 0;  // 0: P-256
  const EVP_MD* digest = EVP_sha256();
  const char* purposes = nullptr;
};

struct Signed {
  KeyPtr key;
  CertificatePtr certificate;

  std::string Pem() const {
    const BioPtr out(BIO_new(BIO_s_mem()));
    PEM_write_bio_X509(out.get(), certificate.get());
    return Written(out.get());
  }
  std::string KeyPem() const {
    const BioPtr out(BIO_new(BIO_s_mem()));
    PEM_write_bio_PrivateKey(out.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    return Written(out.get());
  }
};

void AddExtension(X509* certificate, int nid, const char* value) {
  X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, nullptr, nid, value);
  CHECK_EQ(X509_add_ext(certificate, extension, -1), 1);
  X509_EXTENSION_free(extension);
}

// Without an issuer it signs itself.
Signed Sign(const Wish& wish, const Signed* issuer) {
  Signed made{.key = KeyPtr(wish.rsa_bits == 0 ? EVP_EC_gen("P-256") : EVP_RSA_gen(wish.rsa_bits)),
              .certificate = CertificatePtr(X509_new())};
  X509* const certificate = made.certificate.get();
  const Signed& signer = issuer == nullptr ? made : *issuer;
  X509_set_version(certificate, 2);
  X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_ASC, reinterpret_cast<const unsigned char*>(wish.name), -1,
                             -1, 0);
  X509_set_issuer_name(certificate, X509_get_subject_name(signer.certificate.get()));
  ASN1_TIME_set(X509_getm_notBefore(certificate), kToday - 100 * kOneDay);
  ASN1_TIME_set(X509_getm_notAfter(certificate), kToday + wish.days * kOneDay);
  X509_set_pubkey(certificate, made.key.get());
  AddExtension(certificate, NID_basic_constraints, wish.authority ? "CA:TRUE" : "CA:FALSE");
  if (!wish.authority) AddExtension(certificate, NID_subject_alt_name, "DNS:flotilla.internal");
  if (wish.purposes != nullptr) AddExtension(certificate, NID_ext_key_usage, wish.purposes);
  CHECK_GT(X509_sign(certificate, signer.key.get(), wish.digest), 0);
  return made;
}

class ChainTest : public testing::Test {
 protected:
  void Save(const std::string& name, const std::string& text) const {
    std::ofstream(scratch_ / name) << text;
    ::chmod((scratch_ / name).c_str(), 0600);
  }
  // The root signs an intermediate authority, and that signs the node.
  void Install(const Wish& intermediate_wish, const Wish& node_wish = {}) const {
    const Signed intermediate = Sign(intermediate_wish, &root_);
    const Signed node = Sign(node_wish, &intermediate);
    Save("ca.crt", root_.Pem());
    Save("n1.crt", node.Pem() + intermediate.Pem());
    Save("n1.key", node.KeyPem());
  }
  std::vector<std::string> Problems(Use use = Use::kPeers) const {
    std::vector<std::string> texts;
    for (const KeyProblem& problem : ReadKeyFiles(files_, use, kToday).problems) {
      texts.push_back(FileOf({.authorities = "tls.ca", .certificate = "tls.cert", .key = "tls.key"}, problem.file) + " " + problem.text);
    }
    return texts;
  }

  const ScratchDirectory scratch_;
  const KeyFiles files_{.authorities = scratch_ / "ca.crt", .certificate = scratch_ / "n1.crt", .key = scratch_ / "n1.key"};
  Signed root_ = Sign({.name = "root", .authority = true, .days = 1000}, nullptr);
  const Wish team_{.name = "team", .authority = true};
};

TEST_F(ChainTest, TheEarliestExpiryInTheChainCounts) {
  Install({.name = "team", .authority = true, .days = 5});
  EXPECT_THAT(Problems(), IsEmpty());
  EXPECT_EQ(ReadKeyFiles(files_, Use::kPeers, kToday).keys.end_s, kToday + 5 * kOneDay);
}

TEST_F(ChainTest, AnExpiredIntermediateIsNamed) {
  Install({.name = "team", .authority = true, .days = -1});
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.cert holds the CA certificate 'team', and that expired on 2027-01-14")));
}

TEST_F(ChainTest, TheChainOfAPublicCertificateIsCheckedWithoutItsRoot) {
  Install({.name = "team", .authority = true, .days = -1});
  Save("ca.crt", Sign({.name = "clients", .authority = true}, nullptr).Pem());
  EXPECT_THAT(Problems(Use::kServer), ElementsAre(HasSubstr("'team', and that expired on")));
}

TEST_F(ChainTest, AnExpiredRootIsNotHiddenByAnotherInItsFile) {
  root_ = Sign({.name = "root", .authority = true, .days = -1}, nullptr);
  Install(team_);
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.ca expired on")));
  Save("ca.crt", root_.Pem() + Sign({.name = "next", .authority = true}, nullptr).Pem());
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.ca holds the CA certificate 'root', and that expired on")));
}

TEST_F(ChainTest, ShortKeysAreRefusedAnywhereInTheChain) {
  Install(team_, {.rsa_bits = 1024});
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.cert has a key of 1024 bits")));
  Install({.name = "team", .authority = true, .rsa_bits = 1024});
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("'team', and that has a key of 1024 bits")));
  root_ = Sign({.name = "root", .authority = true, .rsa_bits = 1024}, nullptr);
  Install(team_);
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.ca holds the CA certificate 'root', and that has a key of 1024 bits")));
}

TEST_F(ChainTest, Sha1IsRefusedExceptInTheRootsOwnSignature) {
  root_ = Sign({.name = "root", .authority = true, .digest = EVP_sha1()}, nullptr);
  Install(team_);
  EXPECT_THAT(Problems(), IsEmpty());
  Install(team_, {.digest = EVP_sha1()});
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.cert is signed with ecdsa-with-SHA1")));
  Install({.name = "team", .authority = true, .digest = EVP_sha1()});
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("'team', and that is signed with ecdsa-with-SHA1")));
}

TEST_F(ChainTest, AnIntermediateForServersSignsNoNode) {
  Install({.name = "team", .authority = true, .purposes = "serverAuth"});
  EXPECT_THAT(Problems(Use::kServer), IsEmpty());
  EXPECT_THAT(Problems(Use::kPeers), ElementsAre(HasSubstr("may not sign certificates of clients")));
}

TEST_F(ChainTest, AClientsCertificateNeedNotBeOfTheBrokersAuthority) {
  Install(team_);
  Save("ca.crt", Sign({.name = "brokers", .authority = true}, nullptr).Pem());
  EXPECT_THAT(Problems(Use::kClient), IsEmpty());
}

TEST_F(ChainTest, ARunningNodeKeepsItsFilesWhenTheNewChainWouldFail) {
  class Today final : public Clock {
    MonotonicTime Now() const override { return {}; }
    int64_t WallMillis() const override { return kToday * 1000; }
  };
  const Today clock;
  Install(team_);
  const Result<std::unique_ptr<KeyWatch>> watch = KeyWatch::Open(files_, Use::kPeers, files_, clock);
  ASSERT_TRUE(watch.ok()) << watch.status();
  const auto old = (*watch)->keys();
  for (const Wish& bad : {Wish{.name = "team", .authority = true, .days = -1}, Wish{.name = "team", .authority = true, .rsa_bits = 1024}}) {
    Install(bad);
    (*watch)->Look();
    EXPECT_EQ((*watch)->keys(), old);
    EXPECT_FALSE((*watch)->up_to_date());
  }
}

TEST(RevocationListTest, NamesTheKeyOfItsAuthorityOnce) {
  const Issued authority = MakeAuthority("orders", {kToday, 100});
  const std::string text = *Revoke(authority, *Revoke(authority, "", {"01"}, kToday), {"02"}, kToday);
  const Result<std::vector<RevocationListPtr>> lists = ReadRevocationLists(text);
  const Result<std::vector<CertificatePtr>> signers = ReadCertificates(authority.certificate);
  // Null also when the extension stands twice.
  const std::unique_ptr<AUTHORITY_KEYID, FreedBy<&AUTHORITY_KEYID_free>> identifier(
      static_cast<AUTHORITY_KEYID*>(X509_CRL_get_ext_d2i(lists->front().get(), NID_authority_key_identifier, nullptr, nullptr)));
  ASSERT_NE(identifier, nullptr);
  EXPECT_EQ(ASN1_OCTET_STRING_cmp(identifier->keyid, X509_get0_subject_key_id(signers->front().get())), 0);
}

}  // namespace
}  // namespace flotilla::tls
