// Certificates that were good at the handshake, and what happens to them afterwards.
#include "storage/tls/trust.h"

#include <gmock/gmock.h>

#include <fstream>

#include "storage/tls/certificate.h"
#include "storage/tls/revocation.h"
#include "tests/support/scratch_directory.h"

namespace flotilla::tls {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class TrustTest : public testing::Test, private Clock {
 protected:
  static constexpr int64_t kOneDay = int64_t{24} * 60 * 60;

  TrustTest() {
    std::ofstream(scratch_ / "ca.crt") << ours_.certificate << namesake_.certificate;
    std::ofstream(scratch_ / "ca.crl") << *Revoke(ours_, "", {}, now_s_);
    keys_ = *KeyWatch::Open({.authorities = scratch_ / "ca.crt", .certificate = "", .key = ""}, Use::kClient, {}, *this);
    trust_ = *Open("ca.crl");
  }

  Result<std::unique_ptr<Trust>> Open(const std::string& file) const { return Trust::Open(*keys_, scratch_ / file, *this); }
  static std::string SerialOf(const Issued& issued) { return ParseCertificates(issued.certificate)->front().serial; }
  std::string ListOf(const Issued& authority, const Issued& revoked) const { return *Revoke(authority, "", {SerialOf(revoked)}, now_s_); }
  void Put(const std::string& file, const std::string& text) {
    std::ofstream(scratch_ / file) << text;
    keys_->Look();
    trust_->Look();
  }
  std::string Objection(const Issued& issued) const { return std::string(trust_->Check({.certificate = issued.certificate}).message()); }

  int64_t now_s_ = 1'800'000'000;
  const ScratchDirectory scratch_;
  const Issued ours_ = MakeAuthority("orders", {now_s_, 100});
  const Issued namesake_ = MakeAuthority("orders", {now_s_, 200});
  const Issued app_ = *MakeCertificate(ours_, {.name = "app"}, {now_s_, 10});
  const Issued job_ = *MakeCertificate(ours_, {.name = "job"}, {now_s_, 20});
  std::unique_ptr<KeyWatch> keys_;
  std::unique_ptr<Trust> trust_;

 private:
  MonotonicTime Now() const override { return {}; }
  int64_t WallMillis() const override { return now_s_ * 1000; }
};

TEST_F(TrustTest, OnlyTheRevokedCertificateIsRejected) {
  EXPECT_EQ(Objection(app_), "");
  Put("ca.crl", ListOf(ours_, app_));
  EXPECT_THAT(Objection(app_), AllOf(HasSubstr("'app'"), HasSubstr(SerialOf(app_)), HasSubstr("was revoked")));
  EXPECT_EQ(Objection(job_), "");
}

TEST_F(TrustTest, ACertificateInUseStillExpires) {
  now_s_ += 10 * kOneDay - 1;
  EXPECT_EQ(Objection(app_), "");
  ++now_s_;
  EXPECT_THAT(Objection(app_), HasSubstr("expired on 2027-01-25"));
}

TEST_F(TrustTest, ACertificateIsRejectedOnceItsAuthorityIsRemoved) {
  EXPECT_EQ(Objection(app_), "");
  Put("ca.crt", namesake_.certificate);
  EXPECT_THAT(Objection(app_), HasSubstr("no longer trusted"));
}

TEST_F(TrustTest, AnAuthorityRevokesOnlyItsOwn) {
  Put("ca.crl", ListOf(namesake_, app_) + ListOf(ours_, job_));
  EXPECT_EQ(Objection(app_), "");
  EXPECT_THAT(Objection(job_), HasSubstr("was revoked"));
}

TEST_F(TrustTest, ABrokenListLeavesTheOldOneInForce) {
  const std::string list = ListOf(ours_, app_);
  for (const std::string& broken : {std::string(), list.substr(0, list.size() / 2), ours_.certificate}) {
    Put("ca.crl", list);
    EXPECT_TRUE(trust_->up_to_date());
    Put("ca.crl", broken);
    EXPECT_FALSE(trust_->up_to_date());
    EXPECT_THAT(Objection(app_), HasSubstr("was revoked"));
    EXPECT_FALSE(Open("ca.crl").ok());
  }
  EXPECT_THAT(std::string(Open("none.crl").status().message()), HasSubstr("is missing"));
}

TEST_F(TrustTest, OtherFilesThatAreBrokenDoNotHoldUpARevocation) {
  Put("ca.crt", "half a file");
  Put("ca.crl", ListOf(ours_, app_));
  EXPECT_THAT(Objection(app_), HasSubstr("was revoked"));
}

TEST_F(TrustTest, AListGrowsAndNamesEachCertificateOnce) {
  const std::string list = *Revoke(ours_, ListOf(ours_, app_), {SerialOf(job_), SerialOf(app_), "0a:1b", "0x0A1B"}, now_s_);
  EXPECT_EQ(ParseRevocations(list)->size(), 3U);
  Put("ca.crl", list);
  EXPECT_THAT(Objection(app_), HasSubstr("was revoked"));
  EXPECT_THAT(Objection(job_), HasSubstr("was revoked"));
  EXPECT_THAT(std::string(Revoke(ours_, list, {"-1"}, now_s_).status().message()), HasSubstr("is not a serial number"));
  EXPECT_THAT(std::string(Revoke(namesake_, list, {"01"}, now_s_).status().message()), HasSubstr("another CA"));
}

}  // namespace
}  // namespace flotilla::tls
