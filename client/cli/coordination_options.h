// What the command lines of `lock`, `elect`, `kv` and `produce` share.
#pragma once

#include <CLI/CLI.hpp>
#include <charconv>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "client/cli/text.h"
#include "client/cpp/coordination.h"

namespace flotilla::cli {

inline std::string CoordinationMethod(const char* name) { return std::string("/flotilla.v1.CoordinationService/") + name; }

// A path, whose first "/" may be left out.
inline CLI::Option* AddPathArgument(CLI::App& command, const std::string& name, std::string& path, const std::string& help) {
  return command.add_option(name, path, help)->transform(client::AsPath);
}

inline void AddFenceFlag(CLI::App& command, std::optional<client::Fence>& fence) {
  const auto take_from_environment = [&fence] {
    const char* name = std::getenv("FLOTILLA_LOCK_NAME");
    const char* token = std::getenv("FLOTILLA_LOCK_TOKEN");
    const std::string_view digits = token == nullptr ? "" : token;
    const auto parsed = std::from_chars(digits.data(), digits.data() + digits.size(), fence.emplace().token);
    if (name == nullptr || parsed.ec != std::errc() || parsed.ptr != digits.data() + digits.size()) {
      throw CLI::ValidationError("--fenced needs FLOTILLA_LOCK_NAME and FLOTILLA_LOCK_TOKEN, as flotilla lock run and elect set them");
    }
    fence->name = client::AsPath(name);
  };
  command.add_flag_callback("--fenced", take_from_environment, "Write under the lock of the surrounding lock run or elect");
}

}  // namespace flotilla::cli
