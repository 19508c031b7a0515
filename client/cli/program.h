// The whole program but for main: what it says, and how it ends, depends on nothing but what is given here.
#pragma once

#include <string>
#include <vector>

#include "client/cli/session.h"

namespace CLI {
class App;
}

namespace flotilla::cli {

// Adds all commands and options to `app`, bound to `session`.
void DeclareCommandLine(CLI::App& app, Session& session);

// `arguments` without the program's name. Returns the exit code.
int RunProgram(const std::vector<std::string>& arguments, const Surroundings& surroundings);

}  // namespace flotilla::cli
