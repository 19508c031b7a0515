// The search of the read routes: a substring match that ignores ASCII case. In JSON it also matches decoded strings, and ignores the
// whitespace between tokens. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace flotilla::gateway::web {

class TextSearch {
 public:
  TextSearch() = default;
  explicit TextSearch(std::string_view text);

  bool empty() const { return text_.empty(); }
  bool Matches(std::string_view bytes) const;

 private:
  // In lower case.
  std::string text_;
  // The text in the normal form of JSON, where that differs: if it begins inside a string, and if it begins outside.
  std::vector<std::string> json_forms_;
};

}  // namespace flotilla::gateway::web
