// A secret is often given where the name of its file belongs.
#pragma once

#include <filesystem>
#include <string>
#include <system_error>

namespace flotilla::cli {

// For an error about a file with a secret that cannot be opened: `path`, only if it is surely a path.
inline std::string ShownSecretPath(const std::string& path) {
  std::error_code ignored;
  const bool known = std::filesystem::exists(path, ignored) || std::filesystem::exists(std::filesystem::path(path).parent_path(), ignored);
  return known ? path : "the secret's file (its name is not shown, as it may be the secret)";
}

}  // namespace flotilla::cli
