#include "client/gateway/http/console/console_files.h"

#include <cstddef>
#include <cstdint>

// Defines NAME with the file's bytes, and NAME_size.
#define FLOTILLA_EMBED(name, file)                      \
  asm(".pushsection .rodata\n"                          \
      ".globl " #name ", " #name                        \
      "_size\n"                                         \
      ".hidden " #name ", " #name "_size\n" #name       \
      ":\n"                                             \
      ".incbin \"" file                                 \
      "\"\n"                                            \
      "1: .balign 8\n" #name "_size: .quad 1b - " #name \
      "\n"                                              \
      ".popsection")

FLOTILLA_EMBED(flotilla_console_html, FLOTILLA_CONSOLE_DIR "/index.html");
FLOTILLA_EMBED(flotilla_console_js, FLOTILLA_CONSOLE_DIR "/console.js");
FLOTILLA_EMBED(flotilla_console_css, FLOTILLA_CONSOLE_DIR "/console.css");
FLOTILLA_EMBED(flotilla_console_icon, FLOTILLA_CONSOLE_DIR "/icon.svg");
FLOTILLA_EMBED(flotilla_api_descriptors, FLOTILLA_API_DESCRIPTORS);

extern "C" {
extern const char flotilla_console_html[], flotilla_console_js[], flotilla_console_css[], flotilla_console_icon[];
extern const uint64_t flotilla_console_html_size, flotilla_console_js_size, flotilla_console_css_size, flotilla_console_icon_size;
extern const char flotilla_api_descriptors[];
extern const uint64_t flotilla_api_descriptors_size;
}

namespace flotilla::gateway::web {

std::optional<ConsoleFile> FindConsoleFile(std::string_view name) {
  if (name == "index.html") return ConsoleFile{"text/html; charset=utf-8", {flotilla_console_html, flotilla_console_html_size}};
  if (name == "console.js") return ConsoleFile{"text/javascript; charset=utf-8", {flotilla_console_js, flotilla_console_js_size}};
  if (name == "console.css") return ConsoleFile{"text/css; charset=utf-8", {flotilla_console_css, flotilla_console_css_size}};
  if (name == "icon.svg") return ConsoleFile{"image/svg+xml", {flotilla_console_icon, flotilla_console_icon_size}};
  return std::nullopt;
}

std::string_view ApiDescriptorSet() { return {flotilla_api_descriptors, flotilla_api_descriptors_size}; }

}  // namespace flotilla::gateway::web
