// The help of every command: descriptions, defaults and examples.
#include <CLI/CLI.hpp>
#include <iterator>
#include <sstream>

#include "client/cli/examples.h"
#include "client/cli/exit_codes.h"
#include "client/cli/option_rules.h"
#include "tests/unit/cli/cli_fixture.h"

namespace flotilla::cli {
namespace {

using ::testing::HasSubstr;

class HelpTest : public CliFixture {
 protected:
  HelpTest() { DeclareCommandLine(app, session); }

  static std::vector<std::string> Split(const std::string& line) {
    std::istringstream words(line);
    return {std::istream_iterator<std::string>(words), {}};
  }

  std::string HelpOf(std::string_view command) {
    EXPECT_EQ(Run(Split(std::string(command) + " --help")), kExitOk) << err;
    return out;
  }

  std::stringstream streams;
  Session session{Surroundings{.in = streams, .out = streams, .err = streams}};
  CLI::App app{"The root", "flotilla"};
};

TEST_F(HelpTest, EveryOptionHasADescriptionAndEveryOptionalValueADefault) {
  int defaults = 0;
  for (std::vector<const CLI::App*> pending = {&app}; !pending.empty();) {
    const CLI::App& command = *pending.back();
    pending.pop_back();
    for (const CLI::App* child : command.get_subcommands([](const CLI::App*) { return true; })) pending.push_back(child);
    EXPECT_EQ(command.get_description().empty(), command.get_name().empty()) << command.get_name();
    for (const CLI::Option* option : command.get_options()) {
      EXPECT_NE(option->get_description(), "") << command.get_name() << " " << option->get_name();
      if (option->get_required() || option->get_items_expected_max() == 0) continue;
      EXPECT_THAT(option->get_description(), HasSubstr("; default: ")) << command.get_name() << " " << option->get_name();
      ++defaults;
    }
  }
  EXPECT_GT(defaults, 100);
}

TEST_F(HelpTest, DefaultsAreTheValuesInUse) {
  EXPECT_THAT(app.get_option("--timeout")->get_description(), HasSubstr("default: " + GlobalOptions().timeout));
  EXPECT_THAT(app.get_subcommand("produce")->get_option("--acks")->get_description(), HasSubstr("default: quorum"));
  EXPECT_THAT(app.get_subcommand("perf")->get_subcommand("produce")->get_option("--size")->get_description(), HasSubstr("default: 1024"));
}

TEST_F(HelpTest, TheMostUsedCommandsShowAnExample) {
  for (const std::string command :
       {"cluster init", "cluster health", "node list", "topic create", "topic list", "topic describe", "topic alter", "topic delete",
        "produce", "consume", "group list", "group describe", "group lag", "group reset", "lock run"}) {
    EXPECT_THAT(HelpOf(command), HasSubstr("flotilla " + command + " "));
    EXPECT_THAT(out, HasSubstr("Examples:")) << command;
  }
}

TEST_F(HelpTest, EveryExampleIsShownAndParses) {
  for (const Example& example : kExamples) {
    const std::string line = std::string(example.command) + " " + std::string(example.arguments);
    EXPECT_THAT(HelpOf(example.command), HasSubstr("flotilla " + line));
    EXPECT_NO_THROW(ParseArguments(app, Split(line))) << line;
    EXPECT_EQ(ParsedCommand(app), example.command);
  }
}

}  // namespace
}  // namespace flotilla::cli
