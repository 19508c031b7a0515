// The output of the `mirror` commands.
#pragma once

#include <vector>

#include "client/cli/session.h"
#include "client/copy/mirror/decisions.h"

namespace flotilla::cli {

// A table, followed by each topic's problem and holes; or JSON.
void PrintCopies(Session& session, const std::vector<copy::CopyStatus>& topics);
void PrintComparisons(Session& session, const mirror::v1::TopicComparisons& result);

}  // namespace flotilla::cli
