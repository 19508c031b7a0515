// What is told about a command line that is wrong: in our words, with the nearest right one.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

namespace flotilla::cli {

// A name that an option takes, and the number that it stands for.
struct Choice {
  std::string name;
  int value = 0;
  // What other programs call it. Not taken, but understood.
  std::vector<std::string> kafka_names = {};
};
// For Option::transform.
CLI::Validator OneOf(std::vector<Choice> choices);
// --acks
CLI::Validator AcksChoice();
// --compression
CLI::Validator CodecChoice();

// "'topics' is no command; did you mean 'flotilla topic'?" `app` has parsed `arguments`, and thrown `error`.
std::string ExplainUsageError(const CLI::App& app, const std::vector<std::string>& arguments, const CLI::ParseError& error);

}  // namespace flotilla::cli
