// Self-healing: the repairs that the controller starts without an operator. Each has a cluster setting, which is off by default. Pure.
//
// A repair only decommissions a dead node or starts balancing. Replicas and metadata votes then move as they do for an operator
// (move_plan.h, voters.h), so no group changes without a live majority.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "server/metadata/image.h"
#include "server/metadata/move_plan.h"

namespace flotilla::metadata {

// Equal name and peer address.
bool IsSameMachine(const NodeDescription& a, const NodeDescription& b);
// Whether `node` is dead and its machine is a live node again, so it has come back with an empty disk.
bool IsWiped(const Node& node, const Image& image);

struct HealingOptions {
  int64_t now_ms = 0;
  // How long the controller has been in office. A node does not count as dead for the time in which nobody could hear it.
  int64_t observed_ms = 0;
  // What each node can still store. A node that is missing takes nothing.
  std::map<NodeId, uint64_t> free_bytes = {};
};
// The dead node to decommission next, by the settings replace_wiped_nodes and replace_dead_nodes_ms.
std::optional<NodeId> PlanReplacement(const Image& image, const GroupSizes& sizes, const HealingOptions& options);

// Whether balancing starts when this new node registers, by the setting balance_on_join.
bool BalancesOnJoin(const NodeDescription& joining, const Image& image);

}  // namespace flotilla::metadata
