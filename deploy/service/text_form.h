// Normalizes a configuration file to plain UTF-8. Handles tabs, UTF-16, Windows line endings, and the spaces and quotes of a web page or a
// word processor.
//
//   const PlainText plain = ToPlainText(bytes);
//   plain.text        "cluster:\n  name: \"orders\"\n"
//   plain.changed     {"tabs", "typographic quotes"}
//
// Only separators and enclosing quotes are changed. Text within a value, quotes or a comment is preserved, except for invalid UTF-8 in
// comments.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "deploy/service/yaml_document.h"

namespace flotilla::config {

inline constexpr std::string_view kTabs = "tabs";

struct PlainText {
  std::string text;  // UTF-8
  // The kinds of characters that were replaced, for messages: each kind once, in order of appearance. kTabs is one of them.
  std::vector<std::string> changed;
  YamlPlace first;  // the position of the first replacement
  // What cannot be read, and how to fix it. If there are errors, `text` is not usable.
  std::vector<YamlError> errors;
};

// Accepts any bytes. Runs in linear time.
PlainText ToPlainText(std::string_view bytes);

}  // namespace flotilla::config
