// Reads JSON in place. A parser's tree takes up to 60 times the size of its text, and loses the digits of long numbers.
//
//   if (FindJsonError(text)) return ...;
//   for (JsonItems items(text); const auto name = items.Next();) Use(DecodeJsonString(*name), *items.Next());
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace flotilla::cli {

inline constexpr std::string_view kJsonSpace = " \t\r\n";

struct JsonError {
  // The size of the text if it ends too early.
  size_t position = 0;
  // The syntax is valid, but a number is beyond the range of a double.
  bool number_too_large = false;
};
// Validates one JSON value, in linear time and with one bit of memory per level of nesting. It does not check that the text is UTF-8.
std::optional<JsonError> FindJsonError(std::string_view text);

// Iterates over the elements of a valid array, or over the names and values of a valid object in turn. Each is returned as its text.
class JsonItems {
 public:
  explicit JsonItems(std::string_view json) : rest_(json.substr(json.find_first_of("{[") + 1)) {}
  std::optional<std::string_view> Next();

 private:
  std::string_view rest_;
};

// Appends UTF-8 `text` in quotes.
void AppendJsonString(std::string_view text, std::string& json);
// `json` is a valid string with its quotes.
std::string DecodeJsonString(std::string_view json);
// Decodes the escape sequence that `text` begins with, and returns its size. 0: it is invalid, and nothing was appended.
size_t AppendJsonEscape(std::string_view text, std::string& out);

// Escapes U+0085, U+2028 and U+2029, at which some readers end a line. `json` is valid.
std::string EscapeLineSeparators(std::string json);

}  // namespace flotilla::cli
