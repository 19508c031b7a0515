#include "client/cli/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <optional>
#include <type_traits>

#include "client/cli/usage_errors.h"

namespace flotilla::cli {
namespace {

// Empty: the value stands for "not given".
template <typename Value>
std::string DefaultText(const Value& value) {
  if constexpr (std::is_same_v<Value, std::string>) return value;
  else if constexpr (std::is_integral_v<Value>) return value == 0 ? "" : std::to_string(value);
  else return "";
}

std::string HelpWithDefault(const std::string& help, const std::string& value) {
  return value.empty() || help.contains("default: ") ? help : help + "; default: " + value;
}

}  // namespace

Option Option::Required() const { return Option(option_->required()); }
Option Option::ValueName(const std::string& name) const { return Option(option_->type_name(name)); }
Option Option::Environment(const std::string& variable) const { return Option(option_->envname(variable)); }
Option Option::Excludes(const std::string& other) const { return Option(option_->excludes(other)); }
Option Option::Excludes(Option other) const { return Option(option_->excludes(other.option_)); }
Option Option::Needs(const std::string& other) const { return Option(option_->needs(other)); }
Option Option::CommaSeparated() const { return Option(option_->delimiter(',')); }
Option Option::Repeatable() const { return Option(option_->expected(1)->take_all()); }
Option Option::RepeatableWithOneArgument() const { return Option(option_->allow_extra_args(false)->take_all()); }
Option Option::Check(const std::function<std::string(const std::string&)>& check) const { return Option(option_->check(check)); }
Option Option::InRange(int min, int max) const { return Option(option_->check(CLI::Range(min, max))); }
Option Option::Transform(const std::function<std::string(std::string)>& transform) const { return Option(option_->transform(transform)); }
bool Option::given() const { return option_->count() > 0; }

Command Command::AddCommand(const std::string& name, const std::string& help) const { return Command(app_->add_subcommand(name, help)); }
Command Command::RequireSubcommand() const { return Command(app_->require_subcommand(1)); }
Command Command::AddExclusiveOptions(const std::string& title) const { return Command(app_->add_option_group(title)->require_option(1)); }
void Command::SetFooter(const std::string& text) const { app_->footer(text); }
Command Command::OnParsed(const std::function<void()>& callback) const { return Command(app_->callback(callback)); }

template <typename Value>
Option Command::AddOption(const std::string& names, Value& variable, const std::string& help) const {
  return Option(app_->add_option(names, variable, HelpWithDefault(help, DefaultText(variable))));
}

template Option Command::AddOption(const std::string&, std::string&, const std::string&) const;
template Option Command::AddOption(const std::string&, int32_t&, const std::string&) const;
template Option Command::AddOption(const std::string&, int64_t&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::optional<std::string>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::optional<int32_t>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::optional<int64_t>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::optional<uint64_t>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::optional<double>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::vector<std::string>&, const std::string&) const;
template Option Command::AddOption(const std::string&, std::vector<int32_t>&, const std::string&) const;

Option Command::AddRawOption(const std::string& names, const std::function<void(const std::string&)>& store,
                             const std::string& help) const {
  const CLI::callback_t store_first = [store](const CLI::results_t& values) {
    store(values.front());
    return true;
  };
  return Option(app_->add_option(names, store_first, help));
}

Option Command::AddNumberedChoice(const std::string& names, int initial, const std::function<void(int)>& store,
                                  const std::vector<Choice>& choices, const std::string& help) const {
  const auto found = std::find_if(choices.begin(), choices.end(), [initial](const Choice& choice) { return choice.value == initial; });
  CLI::Option* option = app_->add_option_function<int>(names, store, HelpWithDefault(help, found == choices.end() ? "" : found->name));
  const CLI::Validator to_number([choices](std::string& text) { return ResolveChoice(choices, text); }, "");
  return Option(option->transform(to_number)->type_name("CHOICE"));
}

Option Command::AddFlag(const std::string& names, bool& variable, const std::string& help) const {
  return Option(app_->add_flag(names, variable, help));
}

Option Command::AddFlagCallback(const std::string& names, const std::function<void()>& callback, const std::string& help) const {
  return Option(app_->add_flag_callback(names, callback, help));
}

void RejectCommandLine(const std::string& message) { throw CLI::ValidationError(message); }

}  // namespace flotilla::cli
