// Helpers shared by the `group` commands.
#pragma once

#include <string>
#include <string_view>

#include "client/cli/session.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::cli {

// A name that a client chose, as one word for a table: spaces, backslashes and control characters are written as \xHH.
std::string NameText(std::string_view name);
// "classic", "preparing-rebalance"; empty if the broker did not report it.
std::string GroupTypeText(v1::GroupType type);
std::string GroupStateText(v1::GroupState state);
client::Error GroupUsage(std::string message);
client::Result<v1::GetGroupResponse> GetGroup(Session& session, const std::string& group);
// Prints the old and the new committed offsets.
void PrintChanges(Session& session, const v1::ResetOffsetsResponse& response);

// The summary of `group lag`. It is "unknown" if no partition has a known lag. GetGroup omits topics that the caller may not describe.
std::string TotalLagText(const v1::GetGroupResponse& group, bool topics_may_be_hidden);

}  // namespace flotilla::cli
