// What other commands use of `backup`.
#pragma once

#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// Backs up the named topics of `cluster` in full, without keys and access, and verifies the backup. Returns its id.
client::Result<std::string> SaveTopics(Session& session, client::Client& cluster, const std::vector<std::string>& topics,
                                       const std::string& place);

}  // namespace flotilla::cli
