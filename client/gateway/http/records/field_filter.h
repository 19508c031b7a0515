// The parameter `where` of the read routes: customer.name=Ada, total>=100. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace flotilla::gateway::web {

class FieldFilter {
 public:
  // Nothing: it has no path, or no operator.
  static std::optional<FieldFilter> Parse(std::string_view text);
  // False for what is not JSON.
  bool Matches(std::string_view json) const;

 private:
  bool MatchesAt(std::string_view json, std::string_view path, size_t depth) const;
  bool Compare(std::string_view json) const;

  std::string path_;
  std::string operator_;
  std::string operand_;
};

}  // namespace flotilla::gateway::web
