// Options shared by `lock`, `elect`, `kv` and `produce`.
#pragma once

#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "client/cli/command_line.h"
#include "client/cpp/coordination.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::cli {

// A path, whose first "/" may be left out.
inline Option AddPathArgument(Command command, const std::string& name, std::string& path, const std::string& help) {
  return command.AddOption(name, path, help).Transform(client::AsPath);
}

inline void AddFenceFlag(Command command, std::optional<client::Fence>& fence) {
  const auto take_from_environment = [&fence] {
    const char* name = std::getenv("FLOTILLA_LOCK_NAME");
    const char* token = std::getenv("FLOTILLA_LOCK_TOKEN");
    const std::optional<int64_t> number = ParseNumber<int64_t>(token == nullptr ? "" : token);
    if (name == nullptr || !number) {
      RejectCommandLine("--fenced needs FLOTILLA_LOCK_NAME and FLOTILLA_LOCK_TOKEN, as flotilla lock run and elect set them");
    }
    fence = {.name = client::AsPath(name), .token = *number};
  };
  command.AddFlagCallback("--fenced", take_from_environment, "Write with the fencing token of the enclosing lock run or elect");
}

}  // namespace flotilla::cli
