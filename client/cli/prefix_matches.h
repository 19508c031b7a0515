// Which existing topics, groups, users, locks and keys a grant on a prefix applies to.
#pragma once

#include <string>

#include "client/cli/session.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::cli {

// "matches now: a, b", "matches nothing now", or why that is not known. Lists only what the caller may see, and waits a few seconds at
// most.
std::string DescribeMatches(Session& session, const v1::Grant& grant);

}  // namespace flotilla::cli
