// Passwords and keys come from files and terminals, never from the command line, which every user of the machine can see.
#pragma once

#include <functional>
#include <string>

#include "client/cli/session.h"

namespace flotilla::cli {

// Returns the file's only line, in any encoding and with any line ending that TextInput reads. "-" is standard input.
client::Result<std::string> ReadSecretFile(Session& session, const std::string& path);

// Returns the whole file as UTF-8. "-" is standard input.
client::Result<std::string> ReadTextFile(Session& session, const std::string& path);

// Asks on the process's terminal, also when the standard input is a pipe, and does not show what is typed. "": there is no terminal, or no
// answer.
std::string AskTerminalForSecret(const std::string& question, const std::function<bool()>& interrupted);

}  // namespace flotilla::cli
