// Error messages for an invalid command line. They replace CLI11's, and suggest the closest valid spelling.
#pragma once

#include <string>
#include <vector>

#include "client/cli/command_line.h"

namespace CLI {
class ParseError;
}

namespace flotilla::cli {

// The values of --acks and of --compression.
std::vector<Choice> AcksChoices();
std::vector<Choice> CodecChoices();
// Replaces the name of a choice in `text` by its number. Returns the error message, or "".
std::string ResolveChoice(const std::vector<Choice>& choices, std::string& text);

// "'topics' is not a command; did you mean 'flotilla topic'?" `app` has parsed `arguments`, and thrown `error`.
std::string ExplainUsageError(const CLI::App& app, const std::vector<std::string>& arguments, const CLI::ParseError& error);

}  // namespace flotilla::cli
