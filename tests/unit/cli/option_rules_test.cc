// The rules for option values, tried on every option of every command.
#include "client/cli/option_rules.h"

#include <CLI/CLI.hpp>
#include <set>

#include "client/cli/exit_codes.h"
#include "client/cli/retention_text.h"
#include "client/text/text.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::UnorderedElementsAre;

class EveryOptionTest : public ::testing::Test {
 protected:
  struct Declared {
    std::string label;                // "topic trim --before"
    std::vector<std::string> before;  // the arguments up to its value
    const CLI::Option* option = nullptr;
  };

  EveryOptionTest() {
    DeclareCommandLine(app_, session_);
    Collect(app_, {});
  }

  // Why the value was refused. Empty: it was accepted, whatever else the command line lacks.
  std::string Refusal(const Declared& declared, const std::string& value) {
    std::vector<std::string> arguments = declared.before;
    arguments.push_back(value);
    return RefusalOf(arguments);
  }

  // The same as "--name=VALUE", followed by another argument.
  std::string RefusalWithEquals(const Declared& declared, const std::string& value) {
    std::vector<std::string> arguments = declared.before;
    arguments.back() += "=" + value;
    arguments.emplace_back("--quiet");
    return RefusalOf(arguments);
  }

  std::vector<Declared> options;  // that take a value
  std::vector<Declared> flags;

 private:
  std::string RefusalOf(const std::vector<std::string>& arguments) {
    try {
      ParseArguments(app_, arguments);
    } catch (const CLI::ValidationError& error) {
      return error.what();
    } catch (const CLI::ConversionError& error) {
      return error.what();
    } catch (const CLI::ParseError&) {
      return "";
    }
    return "";
  }

  void Collect(const CLI::App& command, std::vector<std::string> path) {
    if (command.get_parent() != nullptr && !command.get_name().empty()) path.push_back(command.get_name());
    std::vector<std::string> positionals = path;
    for (const CLI::Option* option : command.get_options()) {
      const std::string name = option->get_name();
      std::vector<std::string> named = path;
      named.push_back(name);
      const Declared declared{
          .label = CLI::detail::join(named, " "), .before = option->nonpositional() ? named : positionals, .option = option};
      (option->get_items_expected_max() == 0 ? flags : options).push_back(declared);
      if (option->get_positional()) positionals.emplace_back("1");
    }
    for (const CLI::App* child : command.get_subcommands([](const CLI::App*) { return true; })) Collect(*child, path);
  }

  std::stringstream streams_;
  Session session_{Surroundings{.in = streams_, .out = streams_, .err = streams_}};
  CLI::App app_;
};

TEST_F(EveryOptionTest, AnEmptyValueIsRefusedUnlessItIsAValue) {
  std::set<std::string> accepting;
  for (const Declared& declared : options) {
    const std::string refusal = Refusal(declared, "");
    if (declared.option->nonpositional()) {
      EXPECT_EQ(RefusalWithEquals(declared, ""), refusal) << declared.label;
    }
    if (refusal.empty()) {
      accepting.insert(declared.option->get_name() == "KEY" ? declared.label : declared.option->get_name());
      continue;
    }
    EXPECT_THAT(refusal, HasSubstr(declared.option->get_name() + ": the value is empty")) << declared.label;
    if (declared.option->get_delimiter() == ',') {
      EXPECT_EQ(Refusal(declared, ","), refusal) << declared.label;
    }
  }
  EXPECT_GT(options.size(), 150U);
  EXPECT_THAT(accepting,
              UnorderedElementsAre("--after", "--format", "--prefix", "--tls-name", "--value", "COMMAND", "PREFIX", "VALUE", "get KEY"));
}

TEST_F(EveryOptionTest, AFlagWithAnEmptyValueIsNotTakenAsGiven) {
  for (const Declared& declared : flags) EXPECT_THAT(RefusalWithEquals(declared, ""), HasSubstr("the value is empty")) << declared.label;
}

TEST_F(EveryOptionTest, NumbersAreDecimal) {
  int integers = 0;
  for (const Declared& declared : options) {
    const std::string refusal = Refusal(declared, "x");
    if (refusal.empty()) continue;
    for (const char* wrong : {"0x10", "inf", "nan", "true", "99999999999999999999999x"}) {
      EXPECT_THAT(Refusal(declared, wrong), Not(IsEmpty())) << declared.label << " " << wrong;
    }
    if (!refusal.contains("whole decimal number")) continue;
    ++integers;
    EXPECT_EQ(Refusal(declared, "010"), "") << declared.label;
    EXPECT_THAT(declared.option->results(), ElementsAre("10")) << declared.label;
    EXPECT_THAT(Refusal(declared, "1.5"), HasSubstr("'1.5' is not a whole decimal number")) << declared.label;
    EXPECT_THAT(Refusal(declared, "99999999999999999999"), HasSubstr("out of range")) << declared.label;
    if (declared.option->get_name() == "--count") {
      EXPECT_THAT(Refusal(declared, "-1"), HasSubstr("from 0")) << declared.label;
    }
  }
  EXPECT_GT(integers, 40);
}

TEST_F(EveryOptionTest, ValuesAreTakenAsTyped) {
  for (const Declared& declared : options) {
    for (const char* typed : {"++", "[tag]=[v]", "[]", "a=", "%%"}) {
      Refusal(declared, typed);
      // A path gets its first slash.
      EXPECT_THAT(declared.option->results(), ElementsAre(EndsWith(typed))) << declared.label;
    }
  }
}

TEST_F(EveryOptionTest, NamesAreUtf8AndFileNamesAreBytes) {
  std::set<std::string> accepting;
  for (const Declared& declared : options) {
    const std::string refusal = Refusal(declared, "caf\xe9");
    if (refusal.empty()) accepting.insert(declared.label);
    else EXPECT_THAT(refusal, HasSubstr("'caf\\xe9' is not")) << declared.label;
  }
  for (const char* bytes : {"--ca", "produce FILE", "produce --header", "kv put VALUE", "get KEY", "cert init DIR", "lock run COMMAND"}) {
    EXPECT_TRUE(accepting.contains(bytes)) << bytes;
  }
  for (const std::string& label : accepting) {
    for (const char* name : {"TOPIC", "GROUP", "USER", "SUBJECT", "--group", "--topic", "--set"}) EXPECT_THAT(label, Not(EndsWith(name)));
  }
}

using OptionRulesTest = CliFixture;

TEST_F(OptionRulesTest, AnUnexpectedArgumentIsQuotedAsTyped) {
  EXPECT_EQ(Run({"topic", "list", "[a]"}), kExitUsage);
  EXPECT_THAT(err, HasSubstr("'[a]' is one argument too many"));
}

TEST_F(OptionRulesTest, ATimeWithoutAZoneIsPrintedAsUnderstood) {
  for (const std::vector<std::string>& command : std::vector<std::vector<std::string>>{
           {"group", "reset", "nobody", "--to-time"}, {"consume", "nothing", "--from-time"}, {"audit", "--since"}}) {
    const auto said_for = [&](const std::string& time) {
      std::vector<std::string> arguments = command;
      arguments.push_back(time);
      Run(arguments);
      return err;
    };
    EXPECT_THAT(said_for("2026-01-31 12:00"), HasSubstr("has no time zone and is read as UTC: 2026-01-31T12:00:00.000Z"));
    EXPECT_THAT(said_for("2026-01-31"), HasSubstr("read as UTC: 2026-01-31T00:00:00.000Z"));
    for (const char* zoned : {"2026-01-31T12:00Z", "2026-01-31 12:00+00:00", "-10m"}) EXPECT_THAT(said_for(zoned), Not(HasSubstr("zone")));
  }
}

TEST(NumbersTest, RetentionNeedsAUnit) {
  for (const char* wrong : {"1.5", "7.0", "6.048e+08", "1e3", "nan", "nand", "infd"}) {
    std::vector<std::string> settings;
    EXPECT_FALSE(PutRetention({.time = wrong, .bytes = ""}, "", &settings).ok()) << wrong;
  }
  for (const char* wrong : {"1.5", "100.000", "1.5B", "0x10", "nan"}) EXPECT_EQ(ParseBytes(wrong), std::nullopt) << wrong;
  EXPECT_EQ(ParseBytes("1.5KiB"), 1536);
  EXPECT_EQ(ParseTime("-1.5", 10'000), std::nullopt);
  EXPECT_EQ(ParseTime("-1.5s", 10'000), 8500);
}

TEST(NumbersTest, ABareNumberHasTheUnitOfItsSetting) {
  EXPECT_EQ(PlainValue("retention_ms", "6.048e+08"), "604800000");
  EXPECT_EQ(PlainValue("delete_grace_ms", "8.64E7"), "86400000");
  EXPECT_EQ(PlainValue("record_bytes_max", "1.048576e+06"), "1048576");
  EXPECT_EQ(PlainValue("retention_ms", "010000"), "10000");
  EXPECT_EQ(PlainValue("retention_ms", "1.5d"), "129600000");
  EXPECT_EQ(PlainValue("retention_ms", "1001ms"), "1001");
  // These reach the broker unchanged, which refuses them.
  for (const char* wrong : {"1.5", "604800000.0", "100.000", "1.5e0", "1e30"}) {
    EXPECT_EQ(PlainValue("retention_ms", wrong), wrong);
    EXPECT_EQ(PlainValue("retention_bytes", wrong), wrong);
  }
}

}  // namespace
}  // namespace flotilla::cli
