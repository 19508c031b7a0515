// Adds the cluster's health problems, such as a full disk or a lost quorum, to the report of a failure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "client/cli/session.h"
#include "client/cpp/consumer.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::cli {

// Prints the cluster's health problems, if a broker responds within a short timeout.
void ReportHealthProblems(Session& session);

// The same, but only if an unhealthy cluster can explain `error`.
void ReportHealthProblemsAfter(Session& session, const client::Error& error);

// "no leader for a/0, b/2 (see ...)", of these topics; of all if there are none. Empty: all have a leader, or no broker tells.
std::string LeaderlessPartitionsText(Session& session, const std::set<std::string>& topics);
// Why a queue's counts are incomplete, and what that means for its jobs. Empty: they are complete.
std::string IncompleteQueueText(Session& session, const v1::GetQueueResponse& queue);

// Adds to a timeout which partitions of `topic` have no leader; of all topics if `topic` is empty. Other errors are returned unchanged.
client::Error WithLeaderlessPartitions(Session& session, const client::Error& error, const std::string& topic);

// Replaces the timeout of a read if health says that tiered storage fails. Other errors are returned unchanged.
client::Error WithStoreFailure(Session& session, const client::Error& timeout);

// Replaces the timeout of a read to the end if an open transaction holds back one of `partitions` of `topic`; any partition if
// `partitions` is empty. Otherwise returns `timeout` unchanged.
client::Error WithOpenTransaction(Session& session, const client::Error& timeout, const std::string& topic,
                                  const std::vector<int32_t>& partitions);

// The error of a read to the end offsets that got nothing within --timeout, with its cause if the cluster knows one.
client::Error StalledReadError(Session& session, const std::string& topic, const std::vector<int32_t>& partitions,
                               client::IsolationLevel isolation);

}  // namespace flotilla::cli
