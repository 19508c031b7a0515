#include "client/cli/usage_errors.h"

#include <CLI/CLI.hpp>
#include <algorithm>

#include "client/cli/option_rules.h"
#include "client/cpp/producer.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

// The closest of `known`. Empty: none is close enough.
std::string Nearest(const std::string& word, const std::vector<std::string>& known) {
  std::string nearest;
  size_t distance_max = std::max<size_t>(1, word.size() / 3) + 1;
  for (const std::string& candidate : known) {
    const size_t distance = EditDistance(word, candidate);
    if (distance >= distance_max || distance >= candidate.size()) continue;
    distance_max = distance;
    nearest = candidate;
  }
  return nearest;
}

// "a, b or c"
std::string AlternativesText(const std::vector<std::string>& names) {
  std::string text;
  for (size_t i = 0; i < names.size(); ++i) text += (i == 0 ? "" : i + 1 == names.size() ? " or " : ", ") + names[i];
  return text;
}

std::vector<std::string> CommandsOf(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands([](const CLI::App* one) { return !one->get_name().empty(); })) {
    names.push_back(command->get_name());
  }
  return names;
}

void CollectOptions(const CLI::App& app, std::vector<std::string>* names) {
  for (const CLI::Option* option : app.get_options()) {
    for (const std::string& name : option->get_lnames()) names->push_back("--" + name);
  }
  for (const CLI::App* group : app.get_subcommands([](const CLI::App* one) { return one->get_name().empty(); })) {
    CollectOptions(*group, names);
  }
}

std::string ExplainOption(const CLI::App& app, const CLI::App& command, const std::string& whole_name, const std::string& argument) {
  std::vector<std::string> known;
  CollectOptions(command, &known);
  if (&command != &app) CollectOptions(app, &known);
  const std::string nearest = Nearest(argument.substr(0, argument.find('=')), known);
  return "'" + whole_name + "' has no option " + argument + (nearest.empty() ? "" : "; did you mean " + nearest + "?");
}

}  // namespace

std::string ResolveChoice(const std::vector<Choice>& choices, std::string& text) {
  std::vector<std::string> names;
  std::string meant;
  for (const Choice& choice : choices) {
    if (choice.name == text) {
      text = std::to_string(choice.value);
      return "";
    }
    names.push_back(choice.name);
    if (std::count(choice.kafka_names.begin(), choice.kafka_names.end(), text) > 0) meant = choice.name;
  }
  if (meant.empty()) meant = Nearest(text, names);
  return "'" + text + "' is not known here; " + (meant.empty() ? "use " : "did you mean " + meant + "? Use ") + AlternativesText(names);
}

std::vector<Choice> AcksChoices() {
  return {{.name = "quorum", .value = static_cast<int>(client::Acks::kQuorum), .kafka_names = {"all", "-1"}},
          {.name = "leader", .value = static_cast<int>(client::Acks::kLeader), .kafka_names = {"1"}},
          {.name = "none", .value = static_cast<int>(client::Acks::kNone), .kafka_names = {"0"}}};
}

std::vector<Choice> CodecChoices() {
  return {{.name = "none", .value = static_cast<int>(client::Codec::kNone)},
          {.name = "lz4", .value = static_cast<int>(client::Codec::kLz4)},
          {.name = "zstd", .value = static_cast<int>(client::Codec::kZstd)}};
}

std::string ExplainUsageError(const CLI::App& app, const std::vector<std::string>& arguments, const CLI::ParseError& error) {
  if (!arguments.empty() && arguments.front() == "help") return "'help' is not a command; use 'flotilla COMMAND --help'";
  const CLI::App* command = &app;
  std::string whole_name = app.get_name();
  while (!command->get_subcommands().empty()) {
    command = command->get_subcommands().front();
    if (!command->get_name().empty()) whole_name += " " + command->get_name();
  }
  const std::vector<std::string> commands = CommandsOf(*command);
  const std::vector<std::string> unexpected = UnexpectedArguments(app);
  const bool misses_something = dynamic_cast<const CLI::RequiredError*>(&error) != nullptr;
  const bool is_about_them = misses_something || dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr;
  if (unexpected.empty() && misses_something && !commands.empty()) {
    return "'" + whole_name + "' alone does nothing; add " + AlternativesText(commands);
  }
  if (unexpected.empty() || !is_about_them || (misses_something && unexpected.front() == "--")) return error.what();

  const std::string& first = unexpected.front();
  if (first.starts_with('-') && first.size() > 1) return ExplainOption(app, *command, whole_name, first);
  const auto at = std::find(arguments.begin(), arguments.end(), first);
  if (at != arguments.begin() && at != arguments.end() && std::prev(at)->ends_with(',')) {
    return "'" + first + "' stands alone; a list with spaces needs quotes: '" + *std::prev(at) + " " + first + "'";
  }
  if (commands.empty()) return "'" + first + "' is one argument too many for '" + whole_name + "'";
  const std::string nearest = Nearest(first, commands);
  if (!nearest.empty()) return "'" + first + "' is not a command; did you mean '" + whole_name + " " + nearest + "'?";
  return "'" + first + "' is not a command of '" + whole_name + "'; there are " + AlternativesText(commands);
}

}  // namespace flotilla::cli
