// `cert`: creates a CA and certificates that work together.
#include <sys/stat.h>

#include "client/cli/exit_codes.h"
#include "storage/tls/key_files.h"
#include "tests/support/scratch_directory.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class CertTest : public CliFixture {
 protected:
  const ScratchDirectory scratch_;
  const std::string folder_ = scratch_ / "certs";
};

TEST_F(CertTest, NodeAndClientCertificatesShareOneAuthority) {
  ASSERT_EQ(Run({"cert", "init", folder_}), kExitOk) << err;
  ASSERT_EQ(Run({"cert", "node", "n1", "--address", "10.0.0.1,n1.example.org", "--dir", folder_}), kExitOk) << err;
  EXPECT_THAT(out, HasSubstr("wrote " + folder_ + "/n1.crt"));
  EXPECT_THAT(err, AllOf(HasSubstr("root@10.0.0.1:/etc/flotilla/node.key"), HasSubstr("mode: required")));
  ASSERT_EQ(Run({"cert", "client", "app", "--dir", folder_}), kExitOk) << err;
  const auto files = [this](const char* name) {
    return tls::KeyFiles{
        .authorities = folder_ + "/ca.crt", .certificate = folder_ + "/" + name + ".crt", .key = folder_ + "/" + name + ".key"};
  };
  const int64_t now_s = SystemClock().WallMillis() / 1000;
  EXPECT_THAT(tls::ReadKeyFiles(files("n1"), tls::Use::kPeers, now_s).problems, IsEmpty());
  EXPECT_THAT(tls::ReadKeyFiles(files("app"), tls::Use::kClient, now_s).problems, IsEmpty());
  for (const char* key : {"/ca.key", "/n1.key", "/app.key"}) {
    struct stat status{};
    ASSERT_EQ(::stat((folder_ + key).c_str(), &status), 0) << key;
    EXPECT_EQ(status.st_mode & 0777, 0600u) << key;
  }
  ASSERT_EQ(Run({"cert", "inspect", folder_ + "/n1.crt"}), kExitOk) << err;
  EXPECT_THAT(out, AllOf(HasSubstr("flotilla.internal n1 10.0.0.1 n1.example.org"), HasSubstr("in 730 days")));
}

TEST_F(CertTest, OverwritingNeedsReplace) {
  ASSERT_EQ(Run({"cert", "init", folder_}), kExitOk) << err;
  EXPECT_EQ(Run({"cert", "init", folder_}), kExitPrecondition);
  ASSERT_EQ(Run({"cert", "node", "n1", "--address", "10.0.0.1", "--dir", folder_}), kExitOk) << err;
  EXPECT_EQ(Run({"cert", "node", "n1", "--dir", folder_}), kExitPrecondition);
  EXPECT_THAT(err, HasSubstr("--replace"));
  ASSERT_EQ(Run({"cert", "node", "n1", "--dir", folder_, "--replace"}), kExitOk) << err;
  ASSERT_EQ(Run({"cert", "inspect", folder_ + "/n1.crt"}), kExitOk);
  EXPECT_THAT(out, HasSubstr("flotilla.internal n1 10.0.0.1"));
}

TEST_F(CertTest, UsageErrorsAreExplained) {
  EXPECT_EQ(Run({"cert", "node", "n1", "--dir", folder_}), kExitPrecondition);
  EXPECT_THAT(err, HasSubstr("flotilla cert init"));
  ASSERT_EQ(Run({"cert", "init", folder_}), kExitOk) << err;
  EXPECT_EQ(Run({"cert", "node", "../n1", "--dir", folder_}), kExitUsage);
  EXPECT_EQ(Run({"cert", "node", "n1", "--address", "10.0.0.1:9650", "--dir", folder_}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("without a port"));
  EXPECT_EQ(Run({"cert", "inspect", folder_ + "/ca.key"}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("holds a private key"));
  EXPECT_EQ(Run({"topic", "list", "--cert", folder_ + "/ca.crt"}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("--ca"));
  EXPECT_EQ(Run({"topic", "list", "--ca", folder_ + "/none.crt"}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("none.crt is missing"));
}

TEST_F(CertTest, APortInPlainTextIsRecognised) {
  ASSERT_EQ(Run({"cert", "init", folder_}), kExitOk) << err;
  EXPECT_EQ(Run({"topic", "list", "--ca", folder_ + "/ca.crt"}), kExitCannotConnect);
  EXPECT_THAT(err, HasSubstr("it speaks plain text, and we speak TLS"));
}

}  // namespace
}  // namespace flotilla::cli
