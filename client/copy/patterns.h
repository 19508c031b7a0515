// Selects topics, groups and queues by name.
#pragma once

#include <string>
#include <vector>

namespace flotilla::copy {

// Whether `name` matches one of the shell patterns, such as "orders*". An empty list matches every name.
bool MatchesAny(const std::vector<std::string>& patterns, const std::string& name);

// The first pattern that matches none of the names. Empty: there is none.
std::string FirstPatternWithoutMatch(const std::vector<std::string>& patterns, const std::vector<std::string>& names);

// An entry of a subscription is a topic's name, or a prefix and "*".
bool SubscriptionMatches(const std::string& entry, const std::string& topic);
// Whether the entry and one of the patterns can match the same name.
bool SubscriptionOverlaps(const std::string& entry, const std::vector<std::string>& patterns);

}  // namespace flotilla::copy
