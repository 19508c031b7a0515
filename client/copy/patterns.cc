#include "client/copy/patterns.h"

#include <fnmatch.h>

#include <algorithm>

namespace flotilla::copy {

bool MatchesAny(const std::vector<std::string>& patterns, const std::string& name) {
  const auto matches = [&](const std::string& pattern) { return fnmatch(pattern.c_str(), name.c_str(), 0) == 0; };
  return patterns.empty() || std::any_of(patterns.begin(), patterns.end(), matches);
}

std::string FirstPatternWithoutMatch(const std::vector<std::string>& patterns, const std::vector<std::string>& names) {
  for (const std::string& pattern : patterns) {
    const auto matches = [&pattern](const std::string& name) { return MatchesAny({pattern}, name); };
    if (std::none_of(names.begin(), names.end(), matches)) return pattern;
  }
  return "";
}

bool SubscriptionMatches(const std::string& entry, const std::string& topic) {
  return entry.ends_with('*') ? topic.starts_with(std::string_view(entry).substr(0, entry.size() - 1)) : topic == entry;
}

bool SubscriptionOverlaps(const std::string& entry, const std::vector<std::string>& patterns) {
  const auto covers = [&entry](const std::string& pattern) { return SubscriptionMatches(entry, pattern); };
  return MatchesAny(patterns, entry) || std::ranges::any_of(patterns, covers);
}

}  // namespace flotilla::copy
