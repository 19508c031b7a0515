// The rules for option values that hold in every command, applied in one place on top of CLI11:
//
//   - Values are taken as typed. CLI11's own syntax ("++", "[a,b]", "--name=" taking the next argument) does not apply.
//   - An empty value is refused, because it usually comes from an unset shell variable.
//   - Numbers are decimal.
//   - Names are UTF-8. File names, keys and values are bytes.
//
// A new option needs nothing for this. The exceptions are a table in option_rules.cc.
#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
}

namespace flotilla::cli {

// Call once, after all commands and options are declared.
void ApplyOptionRules(CLI::App& app);
// Parses the arguments after the program's name. Throws CLI::ParseError.
void ParseArguments(CLI::App& app, const std::vector<std::string>& arguments);
// The arguments that no option took, as typed.
std::vector<std::string> UnexpectedArguments(const CLI::App& app);

// The command that was parsed: "topic create".
std::string ParsedCommand(const CLI::App& app);
// One warning for each time of the parsed command that has no time zone.
std::vector<std::string> TimeZoneWarnings(const CLI::App& app);

}  // namespace flotilla::cli
