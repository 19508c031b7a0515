// The queue commands without a queue: their options, the process of a job, and produce --delay. The scene queue_commands has the rest.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "client/cli/exit_codes.h"
#include "client/cli/job_command.h"
#include "client/cpp/queue_wire.h"
#include "tests/support/scratch_directory.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

class JobCommandTest : public ::testing::Test {
 protected:
  ~JobCommandTest() override { close(discarded); }

  CommandResult RunJob(std::vector<std::string> words, std::string_view input = "", const EnvironmentChanges& environment = {}) const {
    return JobCommand(std::move(words), discarded).Run(input, environment);
  }

  const int discarded = open("/dev/null", O_WRONLY | O_CLOEXEC);
};

TEST_F(JobCommandTest, TheInputAndTheArgumentsArriveUnchanged) {
  const std::string input("a\0b\n", 4);
  const CommandResult result = RunJob({"sh", "-c", R"(cat >&2; printf %s "$1" >&2)", "sh", "$(false) *"}, input);
  EXPECT_TRUE(result.succeeded());
  EXPECT_EQ(result.error_tail, input + "$(false) *");
}

TEST_F(JobCommandTest, VariablesAreSetAndRemoved) {
  setenv("FLOTILLA_JOB_KEY", "of an outer worker", 1);
  const EnvironmentChanges changes = {{"FLOTILLA_JOB_KEY", std::nullopt}, {"FLOTILLA_JOB_TOPIC", "a=b"}};
  EXPECT_EQ(RunJob({"sh", "-c", "echo ${FLOTILLA_JOB_KEY-none} $FLOTILLA_JOB_TOPIC >&2"}, "", changes).error_tail, "none a=b\n");
  unsetenv("FLOTILLA_JOB_KEY");
}

TEST_F(JobCommandTest, ALargeInputThatIsIgnoredAndMuchOutputDoNotBlock) {
  const CommandResult result = RunJob({"sh", "-c", "seq 100000 >&2; exit 3"}, std::string(size_t{4} << 20, 'x'));
  EXPECT_EQ(result.StatusText(), "exit status 3");
  EXPECT_THAT(result.error_tail, EndsWith("99999\n100000\n"));
  EXPECT_LT(result.error_tail.size(), 1000U);
}

TEST_F(JobCommandTest, ABackgroundProcessThatKeepsTheStandardErrorOpenIsNotAwaited) {
  const CommandResult result = RunJob({"sh", "-c", "sleep 600 >/dev/null & echo $! >&2"});
  EXPECT_TRUE(result.succeeded());
  EXPECT_EQ(kill(std::stoi(result.error_tail), SIGKILL), 0);
}

TEST_F(JobCommandTest, ASignalIsAFailure) { EXPECT_EQ(RunJob({"sh", "-c", "kill -9 $$"}).StatusText(), "killed by signal 9"); }

TEST_F(JobCommandTest, ACommandThatCannotStartDiffersFromOneThatExitsWith127) {
  const ScratchDirectory directory;
  EXPECT_EQ(RunJob({directory / "missing"}).start_error, ENOENT);
  EXPECT_EQ(RunJob({directory / "."}).start_error, EACCES);
  const CommandResult exited = RunJob({"sh", "-c", "exit 127"});
  EXPECT_EQ(exited.start_error, 0);
  EXPECT_EQ(exited.exit_status, 127);
}

TEST(JobOutcomeTest, AnyErrorAndAnyDelayMakeAValidOutcome) {
  EXPECT_EQ(client::OutcomeMessage("r", client::JobOutcome::Reject("\xa4 caf\xc3\xa9 \xff")).error(), "? caf\xc3\xa9 ?");
  EXPECT_EQ(client::OutcomeMessage("r", client::JobOutcome::Retry(std::string(1023, 'x') + "\xc3\xa9")).error(), std::string(1023, 'x'));
  EXPECT_EQ(client::OutcomeMessage("r", client::JobOutcome::Retry("", Duration::max())).delay_ms(), int64_t{30} * 86'400'000);
  EXPECT_EQ(client::OutcomeMessage("r", client::JobOutcome::Release(std::chrono::seconds(-1))).delay_ms(), 0);
  EXPECT_FALSE(client::OutcomeMessage("r", client::JobOutcome::Retry("")).has_delay_ms());
}

class QueueCommandsTest : public CliFixture {
 protected:
  QueueCommandsTest() { log->CreateTopic("mails", 1); }

  // The last header of the first record.
  v1::Header LastHeader() const {
    const v1::RecordSet records = flotilla::testing::FakeLog::RecordsOf(log->Read("mails", 0, 0, 1).batches(0));
    return *records.records(0).headers().rbegin();
  }
};

TEST_F(QueueCommandsTest, InvalidOptionsAreUsageErrors) {
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{"queue", "create", "q"}, "--topics"},
      {{"queue", "create", "q", "--topics", "mails", "--order", "keys"}, "did you mean key?"},
      {{"queue", "create", "q", "--topics", "mails", "--from", "17"}, "use start, end, or -N"},
      {{"queue", "create", "q", "--topics", "mails", "--deliveries-max", "0"}, "--deliveries-max"},
      {{"queue", "create", "q", "--topics", "mails", "--retry-delay", "0"}, "use a duration above 0"},
      {{"queue", "alter", "q"}, "nothing to change"},
      {{"queue", "alter", "q", "--remove-topics", "mails"}, "add --yes"},
      {{"queue", "delete", "q"}, "add --yes"},
      {{"queue", "run", "q", "--topics", "mails", "true"}, "then --, then the command"},
      {{"produce", "mails", "--delay", "soon"}, "use a duration"},
      {{"produce", "mails", "--not-before", "tomorrow"}, "--not-before"},
      {{"produce", "mails", "--delay", "1m", "--not-before", "2040-01-01"}, "excludes"},
  };
  for (const auto& [arguments, message] : cases) {
    EXPECT_EQ(Run(arguments), kExitUsage) << message;
    EXPECT_THAT(err, HasSubstr(message));
  }
}

TEST_F(QueueCommandsTest, DelayOverridesTheHeaderOfALine) {
  const int64_t before = SystemClock().WallMillis();
  const std::string line = R"({"value":"a","headers":[{"key":"flotilla-not-before","value":"1"}]})";
  ASSERT_EQ(Run({"produce", "mails", "--jsonl", "--delay", "10m"}, line), kExitOk) << err;
  EXPECT_EQ(LastHeader().key(), "flotilla-not-before");
  EXPECT_GE(std::stoll(LastHeader().value()), before + 600'000);
  EXPECT_LE(std::stoll(LastHeader().value()), SystemClock().WallMillis() + 600'001);
}

TEST_F(QueueCommandsTest, NotBeforeIsWrittenAsMillisecondsAndWarnsOfAMissingTimeZone) {
  ASSERT_EQ(Run({"produce", "mails", "--not-before", "2040-01-01"}, "a\n"), kExitOk) << err;
  EXPECT_EQ(LastHeader().value(), "2208988800000");
  EXPECT_THAT(err, HasSubstr("read as UTC"));
}

}  // namespace
}  // namespace flotilla::cli
