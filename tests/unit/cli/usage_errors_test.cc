// Invalid command lines, and their error messages.
#include "client/cli/exit_codes.h"
#include "client/cpp/client.h"
#include "client/text/text.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

class UsageErrorsTest : public CliFixture {
 protected:
  // The error output for an invalid command line.
  std::string UsageError(const std::vector<std::string>& arguments) {
    EXPECT_EQ(Run(arguments), kExitUsage) << arguments.front();
    return err;
  }
};

TEST_F(UsageErrorsTest, TheClosestMatchIsSuggested) {
  EXPECT_THAT(UsageError({"topics", "list"}), HasSubstr("'topics' is not a command; did you mean 'flotilla topic'?"));
  EXPECT_THAT(UsageError({"topic", "crate", "logs"}), HasSubstr("did you mean 'flotilla topic create'?"));
  EXPECT_THAT(UsageError({"topic", "create", "logs", "--partitons", "3"}),
              HasSubstr("has no option --partitons; did you mean --partitions?"));
  EXPECT_THAT(UsageError({"produce", "logs", "--acks", "1"}),
              AllOf(HasSubstr("did you mean leader?"), HasSubstr("quorum, leader or none")));
  EXPECT_THAT(UsageError({"perf", "produce", "logs", "--acks", "all"}), HasSubstr("did you mean quorum?"));
  EXPECT_THAT(UsageError({"topic", "list", "-o", "jsn"}), HasSubstr("did you mean json?"));
}

TEST_F(UsageErrorsTest, AlternativesAreListedWithoutACloseMatch) {
  EXPECT_THAT(UsageError({"topic"}), HasSubstr("'flotilla topic' alone does nothing; add create, list, describe,"));
  EXPECT_THAT(UsageError({"topic", "frobnicate"}), HasSubstr("'frobnicate' is not a command of 'flotilla topic'; there are create,"));
  EXPECT_THAT(UsageError({"help"}), HasSubstr("use 'flotilla COMMAND --help'"));
  EXPECT_THAT(UsageError({"help", "topic"}), HasSubstr("use 'flotilla COMMAND --help'"));
  EXPECT_THAT(UsageError({"topic", "list", "logs"}), HasSubstr("'logs' is one argument too many"));
}

TEST_F(UsageErrorsTest, VersionFlagPrintsTheVersion) {
  EXPECT_EQ(Run({"--version"}), kExitOk);
  EXPECT_THAT(out, ::testing::MatchesRegex("flotilla [0-9]+\\.[0-9]+\\.[0-9]+\n"));
}

TEST_F(UsageErrorsTest, TimesThatDoNotExistAreRefused) {
  log->CreateTopic("logs", 1);
  EXPECT_THAT(UsageError({"consume", "logs", "--from-time", "2026-11-31"}), HasSubstr("'2026-11-31' does not exist in the calendar"));
  EXPECT_THAT(UsageError({"consume", "logs", "--from-time", "20261218"}), HasSubstr("did you mean 2026-12-18?"));
  EXPECT_THAT(UsageError({"consume", "logs", "--from-time", "1700000000"}),
              HasSubstr("did you mean 1700000000000, which is 2023-11-14T22:13:20.000Z?"));
}

TEST_F(UsageErrorsTest, ContradictorySettingsAreRefused) {
  for (const char* verb : {"create", "alter"}) {
    EXPECT_THAT(UsageError({"topic", verb, "logs", "--set", "retention_ms=1h", "--retention", "2h"}),
                HasSubstr("retention_ms is set to both 3600000 and 7200000"));
    EXPECT_THAT(UsageError({"topic", verb, "logs", "--set", "retention_bytes=1GiB", "--retention-bytes", "none"}),
                HasSubstr("set to both"));
    EXPECT_THAT(UsageError({"topic", verb, "logs", "--set", "cleanup=delete", "--set", "cleanup=compact"}), HasSubstr("set to both"));
  }
  EXPECT_THAT(UsageError({"cluster", "config", "--set", "topic.retention_ms=1h", "--retention", "2h"}), HasSubstr("set to both"));
  EXPECT_THAT(UsageError({"topic", "alter", "logs", "--unset", "retention_ms", "--retention", "2h"}), HasSubstr("both set and unset"));
  EXPECT_THAT(UsageError({"user", "alter", "app", "--add-role", "a,b", "--remove-role", "b"}),
              HasSubstr("role b is both added and removed"));
  EXPECT_EQ(Run({"topic", "create", "logs", "--set", "retention_ms=120m", "--retention", "2h"}), kExitOk) << err;
}

TEST(ParseTimeTest, InvalidDatesAreRefused) {
  EXPECT_EQ(ParseTime("2023-11-14 22:13:20", 0), 1'700'000'000'000);
  EXPECT_EQ(ParseTime("2023-11-14T23:13:20+01:00", 0), 1'700'000'000'000);
  EXPECT_EQ(ParseTime("2023-11-14T17:43:20,25-0430", 0), 1'700'000'000'250);
  EXPECT_EQ(ParseTime("2023-11-14", 0), 1'699'920'000'000);
  EXPECT_EQ(ParseTime("2024-02-29T00:00Z", 0), 1'709'164'800'000);
  EXPECT_EQ(ParseTime("0", 0), 0);
  for (const char* wrong : {"2023-02-29", "2026-13-01", "2026-00-10", "2026-01-01T24:30:00", "2026-01-01T10:61", "2026-01-01T10", "1",
                            "1700000000000000", "2026-01-01T10:00:00+1", "2026-01-01Z", "", "2026"}) {
    EXPECT_EQ(ParseTime(wrong, 0), std::nullopt) << wrong;
    EXPECT_THAT(WrongTime(wrong), HasSubstr(wrong));
  }
}

TEST(ExcerptTest, ControlCharactersAreEscaped) {
  EXPECT_EQ(Excerpt("a\x1b[2J\t"), "a\\x1b[2J\\x09");
  EXPECT_EQ(Excerpt("caf\xc3\xa9"), "caf\xc3\xa9");
  EXPECT_EQ(Excerpt("caf\xe9"), "caf\\xe9");
  const std::string most(79, 'x');
  EXPECT_EQ(Excerpt(most + "\xc3\xa9"), most + "...");
}

TEST(ParseBrokersTest, ListsAreReadAsPeopleTypeThem) {
  for (const char* list : {"a:9741,b:9742", "a:9741, b:9742", " a:9741 ,b:9742,", "a:9741 b:9742", "a:9741;b:9742\n", ",a:9741,,b:9742"}) {
    const auto brokers = client::ParseBrokers({list});
    ASSERT_TRUE(brokers.ok()) << list << ": " << brokers.error();
    EXPECT_THAT(*brokers, ElementsAre("a:9741", "b:9742")) << list;
  }
  EXPECT_THAT(*client::ParseBrokers({"a", "::1, [::1]", "[::1]:1", "unix:/run/f.sock", "dns:///a:1"}),
              ElementsAre("a:9650", "[::1]:9650", "[::1]:9650", "[::1]:1", "unix:/run/f.sock", "dns:///a:1"));
  EXPECT_THAT(*client::ParseBrokers({" , "}), IsEmpty());
}

TEST(ParseBrokersTest, InvalidAddressesAreExplained) {
  const auto error_of = [](const std::string& broker) {
    const auto brokers = client::ParseBrokers({"good:1," + broker});
    return brokers.ok() ? std::string() : std::string(brokers.error().message());
  };
  EXPECT_THAT(error_of("http://a:9650"), AllOf(HasSubstr("it is no URL; write a:9650"), Not(HasSubstr("good"))));
  EXPECT_THAT(error_of("https://a:9650/console"), HasSubstr("write a:9650"));
  EXPECT_THAT(error_of("a:9650/"), HasSubstr("write a:9650"));
  EXPECT_THAT(error_of("host:b:9650"), HasSubstr("more than one colon"));
  EXPECT_THAT(error_of("9650"), HasSubstr("the host is missing; write HOST:9650"));
  for (const char* port : {"a:", "a:0", "a:65536", "a:99999999999", ":9650"}) EXPECT_THAT(error_of(port), HasSubstr("1 to 65535")) << port;
}

TEST_F(UsageErrorsTest, AnInvalidAddressIsAUsageError) {
  for (const std::vector<std::string>& command :
       std::vector<std::vector<std::string>>{{"topic", "list"}, {"call", "--list"}, {"produce", "logs"}, {"consume", "logs"}}) {
    std::vector<std::string> arguments = command;
    arguments.insert(arguments.end(), {"-b", "http://127.0.0.1:1"});
    EXPECT_THAT(UsageError(arguments), HasSubstr("write 127.0.0.1:1"));
  }
  EXPECT_THAT(UsageError({"-b", "a:1,", "b:2", "topic", "list"}), HasSubstr("a list with spaces needs quotes: 'a:1, b:2'"));
}

}  // namespace
}  // namespace flotilla::cli
