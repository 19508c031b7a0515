#include "server/daemon/machine.h"

#include <gmock/gmock.h>
#include <sys/stat.h>

#include <fstream>

#include "server/config/load.h"
#include "storage/tls/issue.h"
#include "tests/support/scratch_directory.h"

namespace flotilla {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class MachineTest : public testing::Test {
 protected:
  MachineTest() : config_(config::LoadDevConfig(scratch_ / "data", {.hostname = "localhost"}).config) {}

  std::vector<std::string> Problems() const {
    std::vector<std::string> problems;
    for (const config::Finding& finding : CheckMachine(config_)) problems.push_back((finding.warning ? "warning: " : "") + finding.text);
    return problems;
  }

  const ScratchDirectory scratch_;
  config::Config config_;
};

TEST_F(MachineTest, ADirectoryThatTheNodeMakesItselfIsFine) { EXPECT_THAT(Problems(), IsEmpty()); }

TEST_F(MachineTest, DirectoriesThatCannotBeUsedAreNamed) {
  std::ofstream(scratch_ / "file") << "x";
  config_.log = {.to = config::LogTarget::kFile, .dir = scratch_ / "logs"};
  config_.node.data_dir = scratch_ / "none/data/";
  EXPECT_THAT(Problems(),
              ElementsAre("log.dir is " + scratch_ / "logs" + ", which is missing; create it, owned by the user that runs flotillad",
                          "node.data_dir is " + scratch_ / "none/data/" +
                              ", which is in a directory that is missing; correct the path, or mount its disk"));
  EXPECT_EQ(CheckLogDirectory(config_.log).reason(), Reason::kDirectoryUnusable);
  config_.log.dir = scratch_.path();
  config_.node.data_dir = scratch_ / "file";
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("which is not a directory")));
  EXPECT_TRUE(CheckLogDirectory(config_.log).ok());
}

TEST_F(MachineTest, AnAddressOfAnotherMachineIsAWarning) {
  config_.listen.client.host = "192.0.2.1";
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("warning: listen.client 192.0.2.1:9650 is not an address of this machine")));
}

TEST_F(MachineTest, KeysThatDoNotFitAreNamedOnce) {
  const int64_t now_s = SystemClock().WallMillis() / 1000;
  const tls::Issued authority = tls::MakeAuthority("ca", {now_s, 10});
  const tls::Issued node = *tls::MakeCertificate(authority, {.name = "n1", .is_node = true}, {now_s, 10});
  std::ofstream(scratch_ / "ca.crt") << authority.certificate;
  std::ofstream(scratch_ / "n1.crt") << node.certificate;
  std::ofstream(scratch_ / "n1.key") << authority.key;
  ::chmod((scratch_ / "n1.key").c_str(), 0600);
  config_.tls = {.mode = config::TlsMode::kRequired, .ca = scratch_ / "ca.crt", .cert = scratch_ / "n1.crt", .key = scratch_ / "n1.key"};
  EXPECT_THAT(Problems(), ElementsAre("tls.key is " + scratch_ / "n1.key" + ", which is the key of another certificate"));
  std::ofstream(scratch_ / "n1.key") << node.key;
  EXPECT_THAT(Problems(), IsEmpty());
  config_.tls.peer_ca = scratch_ / "none.crt";
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("tls.peer_ca is " + scratch_ / "none.crt" + ", which is missing")));
}

TEST_F(MachineTest, EachPortZeroGetsADistinctPort) {
  config_.listen.client.port = 0;
  config_.listen.peer.port = 0;
  ASSERT_TRUE(TakeFreePorts(&config_.listen).ok());
  EXPECT_NE(config_.listen.client.port, 0);
  EXPECT_NE(config_.listen.peer.port, 0);
  EXPECT_NE(config_.listen.client.port, config_.listen.peer.port);
  const config::ListenConfig taken = config_.listen;
  ASSERT_TRUE(TakeFreePorts(&config_.listen).ok());
  EXPECT_EQ(config_.listen, taken);
}

}  // namespace
}  // namespace flotilla
