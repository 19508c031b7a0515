// Key files that operators replace one at a time, sometimes with wrong ones.
#include "storage/tls/key_files.h"

#include <gmock/gmock.h>
#include <sys/stat.h>

#include <fstream>

#include "storage/tls/certificate.h"
#include "storage/tls/issue.h"
#include "storage/tls/key_watch.h"
#include "tests/support/scratch_directory.h"

namespace flotilla::tls {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kDay = int64_t{24} * 60 * 60;

class FixedClock final : public Clock {
 public:
  MonotonicTime Now() const override { return {}; }
  int64_t WallMillis() const override { return now_s * 1000; }
  int64_t now_s = kNow;
};

class KeyFilesTest : public testing::Test {
 protected:
  KeyFilesTest() {
    Write("ca.crt", authority_.certificate);
    Put(node_);
  }

  Issued Make(const Subject& subject, int days = 50) const { return *MakeCertificate(authority_, subject, {kNow, days}); }
  void Write(const std::string& name, const std::string& text, mode_t mode = 0600) const {
    std::ofstream(scratch_ / name) << text;
    ::chmod((scratch_ / name).c_str(), mode);
  }
  void Put(const Issued& issued) const {
    Write("n1.key", issued.key);
    Write("n1.crt", issued.certificate);
  }
  std::vector<std::string> Problems(Use use, int64_t now_s = kNow) const {
    std::vector<std::string> texts;
    for (const KeyProblem& problem : ReadKeyFiles(files_, use, now_s).problems)
      texts.push_back(FileOf(kNames, problem.file) + " " + problem.text);
    return texts;
  }
  Result<std::unique_ptr<KeyWatch>> Watch() const { return KeyWatch::Open(files_, Use::kPeers, kNames, clock_); }

  inline static const KeyFiles kNames{.authorities = "tls.ca", .certificate = "tls.cert", .key = "tls.key"};
  const ScratchDirectory scratch_;
  const KeyFiles files_{.authorities = scratch_ / "ca.crt", .certificate = scratch_ / "n1.crt", .key = scratch_ / "n1.key"};
  const Issued authority_ = MakeAuthority("orders", {kNow, 100});
  const Issued node_ = Make({.name = "n1", .is_node = true});
  FixedClock clock_;
};

TEST_F(KeyFilesTest, MatchingFilesAreAccepted) {
  EXPECT_THAT(Problems(Use::kPeers), IsEmpty());
  EXPECT_THAT(Problems(Use::kServer), IsEmpty());
  const KeyMaterial keys = ReadKeyFiles(files_, Use::kPeers, kNow).keys;
  EXPECT_EQ(keys.name, "n1");
  EXPECT_EQ(keys.end_s, kNow + 50 * kDay);
}

TEST_F(KeyFilesTest, EverythingThatIsWrongIsNamed) {
  Write("ca.crt", "nothing");
  Write("n1.key", node_.key, 0644);
  ASSERT_EQ(::unlink(files_.certificate.c_str()), 0);
  EXPECT_THAT(Problems(Use::kServer), ElementsAre(HasSubstr("tls.ca holds no certificate"), "tls.cert is missing; flotilla cert makes it",
                                                  HasSubstr("tls.key may be read by everybody")));
}

TEST_F(KeyFilesTest, AGroupMayReadAKeyAndEverybodyMayNot) {
  for (const mode_t mode : {0400U, 0440U, 0600U, 0640U}) {
    ASSERT_EQ(::chmod(files_.key.c_str(), mode), 0);
    EXPECT_THAT(Problems(Use::kPeers), IsEmpty()) << mode;
  }
  ASSERT_EQ(::chmod(files_.key.c_str(), 0644), 0);
  EXPECT_THAT(Problems(Use::kPeers), ElementsAre("tls.key may be read by everybody on this machine (mode 0644); fix it with chmod o=, "
                                                 "or for a Kubernetes secret `defaultMode: 0440` with the pod's fsGroup"));
}

TEST_F(KeyFilesTest, AClientCertificateIsRejectedForANode) {
  Put(Make({.name = "app"}));
  EXPECT_THAT(Problems(Use::kPeers), ElementsAre(HasSubstr("tls.cert is a certificate for clients, not for a node")));
  EXPECT_THAT(Problems(Use::kClient), IsEmpty());
}

TEST_F(KeyFilesTest, ExpiryIsReported) {
  EXPECT_THAT(Problems(Use::kPeers, kNow + 60 * kDay), ElementsAre(HasSubstr("tls.cert expired on 2027-03-06")));
  EXPECT_THAT(Problems(Use::kPeers, kNow - kDay), ElementsAre(HasSubstr("is the clock right?")));
  EXPECT_TRUE(ReadKeyFiles(files_, Use::kPeers, kNow + 60 * kDay).usable());
}

TEST_F(KeyFilesTest, AKeyIsTakenTogetherWithItsCertificate) {
  const Result<std::unique_ptr<KeyWatch>> watch = Watch();
  ASSERT_TRUE(watch.ok()) << watch.status();
  const auto old = (*watch)->keys();
  const Issued fresh = Make({.name = "n1", .is_node = true}, 90);
  Write("n1.key", fresh.key);
  (*watch)->Look();
  EXPECT_EQ((*watch)->keys(), old);
  EXPECT_FALSE((*watch)->up_to_date());
  Write("n1.crt", fresh.certificate);
  (*watch)->Look();
  EXPECT_TRUE((*watch)->up_to_date());
  EXPECT_EQ((*watch)->keys()->certificate, fresh.certificate);
  const auto now = (*watch)->keys();
  (*watch)->Look();
  EXPECT_EQ((*watch)->keys(), now);  // the same object: nothing is made anew
}

TEST_F(KeyFilesTest, ARunningNodeDoesNotTakeWhatOthersWouldRefuse) {
  const Result<std::unique_ptr<KeyWatch>> watch = Watch();
  const auto old = (*watch)->keys();
  const Issued stranger = MakeAuthority("stranger", {kNow, 100});
  for (const Issued& bad : {Make({.name = "app"}), *MakeCertificate(stranger, {.name = "n1", .is_node = true}, {kNow, 50})}) {
    Put(bad);
    (*watch)->Look();
    EXPECT_EQ((*watch)->keys(), old);
    EXPECT_FALSE((*watch)->up_to_date());
  }
  Put(node_);
  (*watch)->Look();
  EXPECT_TRUE((*watch)->up_to_date());
}

TEST_F(KeyFilesTest, ANodeStartsWithExpiredFilesButNotWithMissingOnes) {
  clock_.now_s = kNow + 60 * kDay;
  EXPECT_TRUE(Watch().ok());
  ASSERT_EQ(::unlink(files_.key.c_str()), 0);
  EXPECT_THAT(std::string(Watch().status().message()), HasSubstr("tls.key is " + files_.key + ", which is missing"));
}

}  // namespace
}  // namespace flotilla::tls
