#include "client/cli/option_rules.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <string_view>

#include "client/text/text.h"

namespace flotilla::cli {
namespace {

// Appended to an argument so that CLI11 does not recognize its own syntax in it. No real argument can contain this byte.
constexpr char kLiteralMark = '\0';

enum class ValueKind : uint8_t { kText, kBytes, kSigned, kUnsigned, kReal };

struct ValueRule {
  ValueKind kind = ValueKind::kText;
  bool may_be_empty = false;
};

struct RuleException {
  std::string_view command;  // empty: every command that has the option
  std::string_view option;
  ValueRule rule;
};
constexpr ValueRule kAnyText = {.kind = ValueKind::kText, .may_be_empty = true};
constexpr ValueRule kAnyBytes = {.kind = ValueKind::kBytes, .may_be_empty = true};
constexpr ValueRule kNonEmptyBytes = {.kind = ValueKind::kBytes, .may_be_empty = false};
// The first match counts.
constexpr std::array kRuleExceptions = {
    RuleException{"get", "KEY", kAnyBytes},
    RuleException{"scan", "--prefix", kAnyBytes},
    RuleException{"scan", "--after", kAnyBytes},
    RuleException{"kv put", "VALUE", kAnyBytes},
    RuleException{"elect", "--value", kAnyBytes},
    RuleException{"produce", "--header", kNonEmptyBytes},
    RuleException{"produce", "--key-delimiter", kNonEmptyBytes},
    RuleException{"call", "--data", kNonEmptyBytes},
    RuleException{"cert revoke", "NAME", kNonEmptyBytes},
    RuleException{"group skip", "--save", kNonEmptyBytes},
    RuleException{"backup create", "--metrics-file", kNonEmptyBytes},
    RuleException{"mirror resolve", "--save", kNonEmptyBytes},
    RuleException{"export", "--format", {}},
    RuleException{"", "COMMAND", kAnyBytes},
    RuleException{"", "--format", kAnyBytes},
    RuleException{"", "--prefix", kAnyText},
    RuleException{"", "PREFIX", kAnyText},
    RuleException{"", "--tls-name", kAnyText},  // empty: verify the broker's host name
};

ValueRule RuleFor(const std::string& command, const CLI::Option& option) {
  const std::string name = option.get_name();
  for (const RuleException& row : kRuleExceptions) {
    if (row.option == name && (row.command.empty() || row.command == command)) return row.rule;
  }
  if (option.get_items_expected_max() == 0) return {};  // a flag
  // CLI11 exposes an option's type only as help text: "INT:INT in [1 - 64]".
  const std::string described = option.get_type_name();
  const std::string type = described.substr(0, described.find(':'));
  if (type == "INT" || type == "N" || type == "LEVEL") return {.kind = ValueKind::kSigned};
  if (type == "UINT") return {.kind = ValueKind::kUnsigned};
  if (type == "FLOAT") return {.kind = ValueKind::kReal};
  if (type == "FILE" || type == "DIR" || name == "FILE" || name == "DIR") return kNonEmptyBytes;
  return {};
}

// Some versions of wc pad their counts with spaces.
std::string_view WithoutPaddingAndPlus(std::string_view text) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(" \t")));
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  return text;
}

// Rewrites the number without leading zeros, which CLI11 would read as octal. Returns the error message, or "".
template <typename Integer>
std::string NormalizeInteger(std::string& text, const char* expected) {
  const std::string_view digits = WithoutPaddingAndPlus(text);
  Integer number = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  if (error == std::errc::result_out_of_range) return "'" + Excerpt(text) + "' is out of range";
  if (error != std::errc() || end != digits.data() + digits.size()) return "'" + Excerpt(text) + "' is not " + expected;
  text = std::to_string(number);
  return "";
}

// Returns the error message, or "".
std::string CheckOptionValue(const ValueRule& rule, std::string& text) {
  if (text.ends_with(kLiteralMark)) text.pop_back();
  if (text.empty()) return rule.may_be_empty ? "" : "the value is empty, as from an unset shell variable; give a value";
  switch (rule.kind) {
    case ValueKind::kText: return WrongUtf8(text);
    case ValueKind::kBytes: return "";
    case ValueKind::kSigned: return NormalizeInteger<int64_t>(text, "a whole decimal number");
    case ValueKind::kUnsigned: return NormalizeInteger<uint64_t>(text, "a whole decimal number from 0");
    case ValueKind::kReal: return IsBareNumber(WithoutPaddingAndPlus(text)) ? "" : "'" + Excerpt(text) + "' is not a decimal number from 0";
  }
  return "";
}

// An option group is a subcommand without a name.
std::string CommandPath(const std::string& parent, const CLI::App& child) {
  return parent + (parent.empty() || child.get_name().empty() ? "" : " ") + child.get_name();
}

void ApplyRulesBelow(CLI::App& app, const std::string& command) {
  for (CLI::Option* option : app.get_options()) {
    // A transform that is added last runs first, so the option's own checks never see the mark.
    option->transform(CLI::Validator([rule = RuleFor(command, *option)](std::string& text) { return CheckOptionValue(rule, text); }, ""));
  }
  for (CLI::App* child : app.get_subcommands([](CLI::App*) { return true; })) ApplyRulesBelow(*child, CommandPath(command, *child));
}

// CLI11 ends a subcommand at "++" and splits "[a,b]". After "--name=", or a list of commas alone, it takes the next argument as the value.
bool NeedsLiteralMark(const std::string& argument) {
  const size_t last = argument.find_last_not_of(',');
  return last == std::string::npos || argument[last] == '=' || argument == "++" || argument.ends_with(']');
}

}  // namespace

void ApplyOptionRules(CLI::App& app) { ApplyRulesBelow(app, ""); }

void ParseArguments(CLI::App& app, const std::vector<std::string>& arguments) {
  std::vector<std::string> reversed(arguments.rbegin(), arguments.rend());  // as CLI11 wants them
  for (std::string& argument : reversed) {
    if (NeedsLiteralMark(argument)) argument += kLiteralMark;
  }
  app.parse(reversed);
}

std::vector<std::string> UnexpectedArguments(const CLI::App& app) {
  std::vector<std::string> arguments = app.remaining(/*recurse=*/true);
  for (std::string& argument : arguments) std::erase(argument, kLiteralMark);
  return arguments;
}

std::string ParsedCommand(const CLI::App& app) {
  std::string path;
  for (const CLI::App* command = &app; !command->get_subcommands().empty();) {
    command = command->get_subcommands().front();
    path = CommandPath(path, *command);
  }
  return path;
}

std::vector<std::string> TimeZoneWarnings(const CLI::App& app) {
  const CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  std::vector<std::string> warnings;
  for (const CLI::Option* option : command->get_options()) {
    const std::string name = option->get_name();
    if (!name.ends_with("-time") && name != "--since" && name != "--not-before") continue;
    for (const std::string& text : option->results()) {
      if (!LacksTimeZone(text)) continue;
      std::string& warning = warnings.emplace_back("warning: " + name);
      warning += " '" + text + "' has no time zone and is read as UTC: " + TimeText(ParseTime(text, 0).value_or(0));
      warning += "; for another zone add its offset, as in 2026-01-31T12:00+01:00";
    }
  }
  return warnings;
}

}  // namespace flotilla::cli
