// Selects topics, groups and queues by name.
#pragma once

#include <string>
#include <vector>

namespace flotilla::copy {

// Whether `name` matches one of the shell patterns, such as "orders*". An empty list matches every name.
bool MatchesAny(const std::vector<std::string>& patterns, const std::string& name);

// The first pattern that matches none of the names. Empty: there is none.
std::string FirstPatternWithoutMatch(const std::vector<std::string>& patterns, const std::vector<std::string>& names);

}  // namespace flotilla::copy
