#include "client/copy/patterns.h"

#include <fnmatch.h>

#include <algorithm>

namespace flotilla::copy {

bool MatchesAny(const std::vector<std::string>& patterns, const std::string& name) {
  const auto matches = [&](const std::string& pattern) { return fnmatch(pattern.c_str(), name.c_str(), 0) == 0; };
  return patterns.empty() || std::any_of(patterns.begin(), patterns.end(), matches);
}

}  // namespace flotilla::copy
