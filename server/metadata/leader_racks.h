// The topic setting leader_racks: the racks whose nodes should lead the topic's partitions.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/metadata/image.h"
#include "server/metadata/move_plan.h"

namespace flotilla::metadata {

inline constexpr std::string_view kLeaderRacksSetting = "leader_racks";

// Empty: any rack.
using LeaderRacks = std::set<std::string>;

LeaderRacks LeaderRacksOf(const Image& image, const Topic& topic);
inline bool IsIn(const LeaderRacks& racks, const std::string& rack) { return racks.empty() || racks.contains(rack); }
// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status CheckLeaderRacks(std::string_view value);

// Changes each preferred leader outside its topic's racks to a replica inside them, if one may lead.
std::vector<PlannedLeader> PlanLeaderRacks(const Image& image);
// Which partitions have no replica in their topic's racks, and what to do. Empty: none.
std::string LeaderRacksProblem(const Image& image);

}  // namespace flotilla::metadata
