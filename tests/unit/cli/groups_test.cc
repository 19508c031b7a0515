// Consumer groups in the CLI: consuming, resetting offsets, and skipping a poison record.
#include <fstream>
#include <sstream>

#include "client/cli/exit_codes.h"
#include "client/cli/group_text.h"
#include "tests/support/scratch_directory.h"
#include "tests/unit/cli/cli_fixture.h"
#include "tests/unit/client/fake_groups.h"

namespace flotilla::cli {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class GroupsTest : public CliFixture {
 protected:
  GroupsTest() {
    log->CreateTopic("orders", 1);
    EXPECT_EQ(Run({"produce", "orders", "-K", ":", "-H", "trace=1"}, "k1:a\nk2:b\nk3:c\n"), kExitOk) << err;
  }
  int64_t Committed(const std::string& group = "billing") { return broker.groups().Committed(group, "orders", 0); }
  static std::string Content(const std::string& path) {
    std::ifstream file(path);
    return {std::istreambuf_iterator<char>(file), {}};
  }
};

TEST_F(GroupsTest, OnlyPrintedRecordsAreCommitted) {
  EXPECT_EQ(Run({"consume", "orders", "-g", "billing", "-n", "2"}), kExitOk) << err;
  EXPECT_EQ(out, "a\nb\n");
  EXPECT_EQ(Committed(), 2);
  EXPECT_EQ(broker.groups().members("billing"), 0U);
  EXPECT_EQ(Run({"consume", "orders", "-g", "billing", "--until-end"}), kExitOk) << err;
  EXPECT_EQ(out, "c\n");
  EXPECT_EQ(Committed(), 3);
}

TEST_F(GroupsTest, UnprintedRecordsAreNotCommitted) {
  std::istringstream in;
  std::ostringstream full;
  full.setstate(std::ios::badbit);
  out_error = [] { return ENOSPC; };
  EXPECT_EQ(RunBetween({"consume", "orders", "-g", "billing", "--until-end"}, in, full), kExitFailed);
  EXPECT_LE(Committed(), 0);
}

TEST_F(GroupsTest, SkipSavesAndCopiesThePoisonRecord) {
  const ScratchDirectory directory;
  const std::string file = directory / "night.jsonl";
  log->CreateTopic("dead", 1);
  broker.groups().Reset("billing", "orders", 0, 1);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--dry-run"}), kExitOk) << err;
  EXPECT_THAT(err, HasSubstr(R"("value":"b")"));
  EXPECT_EQ(Committed(), 1);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--save", file, "--copy-to", "dead", "--yes"}), kExitOk) << err;
  EXPECT_EQ(Committed(), 2);
  EXPECT_THAT(Content(file), HasSubstr(R"("key":"k2")"));
  const v1::Record copy = log->Read("dead", 0, 0, 1).batches(0).records().records(0);
  EXPECT_EQ(copy.key(), "k2");
  EXPECT_EQ(copy.value(), "b");
  EXPECT_EQ(copy.headers(0).key(), "trace");
  // What was saved is written again as it was.
  EXPECT_EQ(Run({"produce", "dead", file, "--jsonl"}), kExitOk) << err;
  EXPECT_THAT(log->Values("dead", 0), ElementsAre("b", "b"));
}

TEST_F(GroupsTest, SkipFailsIfTheRecordCannotBeSaved) {
  broker.groups().Reset("billing", "orders", 0, 1);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--save", "/nowhere/file", "--yes"}), kExitFailed);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--copy-to", "missing", "--yes"}), kExitNotFound);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--copy-to", "orders", "--yes"}), kExitUsage);
  EXPECT_EQ(Committed(), 1);
  broker.groups().Reset("billing", "orders", 0, 3);
  EXPECT_EQ(Run({"group", "skip", "billing", "orders/0", "--yes"}), kExitFailed) << "it is at the end";
  EXPECT_EQ(Committed(), 3);
}

TEST_F(GroupsTest, ResetCopiesTheOffsetsOfAnotherGroup) {
  broker.groups().Reset("billing", "orders", 0, 2);
  EXPECT_EQ(Run({"group", "reset", "audit", "--to-group", "billing", "--dry-run"}), kExitOk) << err;
  EXPECT_EQ(out, "PARTITION  OLD  NEW\norders/0   -    2\n");
  EXPECT_EQ(Committed("audit"), -1);
  EXPECT_EQ(Run({"group", "reset", "audit", "--to-group", "billing"}), kExitOk) << err;
  EXPECT_EQ(Committed("audit"), 2);
  broker.groups().Reset("billing", "orders", 0, 1);
  EXPECT_EQ(Run({"group", "reset", "audit", "--to-group", "billing"}), kExitOk) << err;
  EXPECT_EQ(out, "PARTITION  OLD  NEW\norders/0   2    1\n");
  EXPECT_EQ(Run({"group", "reset", "audit", "--to-group", "nobody"}), kExitNotFound);
  EXPECT_EQ(Run({"group", "reset", "audit", "--to-group", "billing", "--topic", "logs"}), kExitUsage);
  EXPECT_EQ(Run({"group", "reset", "audit"}), kExitUsage);
}

TEST_F(GroupsTest, ConsumeResumesAtGivenOffsets) {
  log->CreateTopic("orders", 3);
  EXPECT_EQ(Run({"produce", "orders", "-p", "1"}, "d\ne\n"), kExitOk) << err;
  EXPECT_EQ(Run({"produce", "orders", "-p", "2"}, "f\n"), kExitOk) << err;
  const auto lines = [this] {
    std::istringstream text(out);
    return std::multiset<std::string>{std::istream_iterator<std::string>(text), {}};
  };
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "0:2,1:1"}), kExitOk) << err;
  EXPECT_THAT(lines(), ElementsAre("c", "e"));
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "0:2,start"}), kExitOk) << err;
  EXPECT_THAT(lines(), ElementsAre("c", "d", "e", "f")) << "start is for those that are not named";
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "0:2,start,end"}), kExitUsage);
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "0:x"}), kExitUsage);
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "0:1", "-p", "0"}), kExitUsage);
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "7:1"}), kExitNotFound);
}

TEST_F(GroupsTest, ProduceCompresses) {
  const std::string line(1000, 'x');
  EXPECT_EQ(Run({"produce", "orders", "--compression", "zstd"}, line + "\n"), kExitOk) << err;
  EXPECT_EQ(log->Read("orders", 0, 3, 1).batches(0).codec(), v1::CODEC_ZSTD);
  EXPECT_EQ(Run({"consume", "orders", "--until-end", "--from", "3"}), kExitOk) << err;
  EXPECT_EQ(out, line + "\n");
  EXPECT_EQ(Run({"produce", "orders", "--compression", "gzip"}, ""), kExitUsage);
  EXPECT_THAT(err, HasSubstr("lz4"));
  EXPECT_THAT(out, IsEmpty());
}

TEST(TotalLagTest, LagThatCannotBeSeenIsUnknownAndNotZero) {
  v1::GetGroupResponse group;
  EXPECT_EQ(TotalLagText(group, /*topics_may_be_hidden=*/false), "total lag: 0 records");
  EXPECT_THAT(TotalLagText(group, /*topics_may_be_hidden=*/true), HasSubstr("total lag: unknown"));
  group.add_partitions();
  EXPECT_THAT(TotalLagText(group, /*topics_may_be_hidden=*/false), HasSubstr("total lag: unknown"));
  group.add_partitions()->set_lag_records(12);
  EXPECT_THAT(TotalLagText(group, /*topics_may_be_hidden=*/true), HasSubstr("total lag: 12 records"));
  EXPECT_THAT(TotalLagText(group, /*topics_may_be_hidden=*/true), HasSubstr("topics that you may not describe are not counted"));
}

}  // namespace
}  // namespace flotilla::cli
