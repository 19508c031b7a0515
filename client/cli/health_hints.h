// Adds the cluster's health problems, such as a full disk or a lost quorum, to the report of a failure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// Prints the cluster's health problems, if a broker responds within a short timeout.
void ReportHealthProblems(Session& session);

// The same, but only if an unhealthy cluster can explain `error`.
void ReportHealthProblemsAfter(Session& session, const client::Error& error);

// Adds to a timeout which partitions of `topic` have no leader; of all topics if `topic` is empty. Other errors are returned unchanged.
client::Error WithLeaderlessPartitions(Session& session, const client::Error& error, const std::string& topic);

// Replaces the timeout of a read to the end if an open transaction holds back one of `partitions` of `topic`; any partition if
// `partitions` is empty. Otherwise returns `timeout` unchanged.
client::Error WithOpenTransaction(Session& session, const client::Error& timeout, const std::string& topic,
                                  const std::vector<int32_t>& partitions);

}  // namespace flotilla::cli
