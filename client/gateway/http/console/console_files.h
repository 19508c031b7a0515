// The web console's files, which client/console builds and the assembler embeds.
#pragma once

#include <optional>
#include <string_view>

namespace flotilla::gateway::web {

struct ConsoleFile {
  std::string_view content_type;
  std::string_view content;
};

// `name` is "index.html", "console.js", "console.css" or "icon.svg". The views stay valid.
std::optional<ConsoleFile> FindConsoleFile(std::string_view name);

// A serialized FileDescriptorSet of the API with its comments. Each file follows those that it imports.
std::string_view ApiDescriptorSet();

}  // namespace flotilla::gateway::web
