// The errors that several group protocols return.
#pragma once

#include <cstddef>
#include <string>

#include "server/errors/refusal.h"

namespace flotilla::groups {

// LIMIT_EXCEEDED: "`value` `what`; the limit is `limit`".
Status TooMany(const std::string& what, size_t value, size_t limit);
Status UnknownMember(const std::string& group, const std::string& member);
Status RebalanceInProgress(const std::string& group);
// `problem` continues the sentence that starts with the group's name.
Status InconsistentProtocol(const std::string& group, const std::string& problem);

}  // namespace flotilla::groups
