#include "server/daemon/old_logs.h"

#include <gmock/gmock.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "tests/support/scratch_directory.h"

namespace flotilla {
namespace {

using ::testing::UnorderedElementsAre;

class OldLogsTest : public testing::Test {
 protected:
  static constexpr std::chrono::hours kOld = std::chrono::hours(24 * 15);

  void Write(const std::string& name, std::chrono::hours age) {
    std::ofstream(scratch_ / name) << "a line\n";
    std::filesystem::last_write_time(scratch_ / name, std::filesystem::file_time_type::clock::now() - age);
  }
  std::set<std::string> Left() const {
    std::set<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(scratch_.path())) names.insert(entry.path().filename().string());
    return names;
  }

  const ScratchDirectory scratch_;
  const std::string mine_ = std::to_string(::getpid());
  const std::string gone_ = "2147483647";  // beyond the largest number of a process
};

TEST_F(OldLogsTest, OldFilesAreDeletedAndFilesInUseAreKept) {
  Write("flotillad.h.u.log.INFO.20260101-000000." + gone_, kOld);
  Write("flotillad.h.u.log.INFO.20260102-000000." + gone_, std::chrono::hours(1));
  Write("flotillad.h.u.log.INFO.20260101-000000." + mine_, kOld);
  Write("flotillad.h.u.log.INFO.20260102-000000." + mine_, kOld);
  Write("flotillad.h.u.log.WARNING.20260101-000000." + mine_, kOld);
  EXPECT_EQ(RemoveOldLogs(scratch_.path(), kLogsAge), 2);
  EXPECT_THAT(Left(),
              UnorderedElementsAre("flotillad.h.u.log.INFO.20260102-000000." + gone_, "flotillad.h.u.log.INFO.20260102-000000." + mine_,
                                   "flotillad.h.u.log.WARNING.20260101-000000." + mine_));
}

TEST_F(OldLogsTest, OtherFilesAreKept) {
  const std::set<std::string> others = {"nginx.h.u.log.INFO.20260101-000000." + gone_, "flotillad.log", "flotillad.",
                                        "flotillad.h.u.log.INFO.20260101-000000.gz", "flotillad.h.u.log.INFO.mine." + gone_};
  for (const std::string& name : others) Write(name, kOld);
  EXPECT_EQ(RemoveOldLogs(scratch_.path(), kLogsAge), 0);
  EXPECT_EQ(Left(), others);
  EXPECT_EQ(RemoveOldLogs("/no/such/directory", kLogsAge), 0);
}

}  // namespace
}  // namespace flotilla
