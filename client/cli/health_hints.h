// Why something did not work, when the cluster is sick: a full disk, a lost majority.
#pragma once

#include <string>

#include "client/cli/session.h"

namespace flotilla::cli {

// Says what the cluster's health has to tell, if a broker answers soon.
void ReportHealthProblems(Session& session);

// The same after `error`, if it is one that a sick cluster explains.
void ReportHealthProblemsAfter(Session& session, const client::Error& error);

// Adds to a timeout which partitions of `topic` have no leader; of all topics if `topic` is empty. Other errors are returned unchanged.
client::Error WithLeaderlessPartitions(Session& session, const client::Error& error, const std::string& topic);

}  // namespace flotilla::cli
