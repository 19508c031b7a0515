// Self-healing: the repairs that the controller starts without an operator. Each has a cluster setting, which is off by default. Pure.
//
// A repair only decommissions a failed node or starts balancing. Replicas and metadata votes then move as they do for an operator
// (move_plan.h, voters.h), so no group changes without a live majority.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/metadata/image.h"
#include "server/metadata/move_plan.h"

namespace flotilla::metadata {

// Equal name and peer address.
bool IsSameMachine(const NodeDescription& a, const NodeDescription& b);
// Whether `node` is dead and its machine is a live node again, so it has come back with an empty disk.
bool IsWiped(const Node& node, const Image& image);

// A node's restarts since it last stayed up for five minutes, or for replace_dead_nodes_ms if that is shorter. A node that restarts quickly
// is never dead for long, or not at all. The times are those of HealingOptions::observed_ms.
struct Restarts {
  std::optional<uint64_t> boot = {};
  uint32_t count = 0;
  int64_t first_ms = 0;
  int64_t last_ms = 0;

  // Call this for each report of the node.
  void Observe(uint64_t reported_boot, int64_t observed_ms, const Image& image);
  bool crash_loop() const { return count >= 3; }
};

struct HealingOptions {
  int64_t now_ms = 0;
  // How long the controller has been in office. A node does not count as dead for the time in which nobody could hear it.
  int64_t observed_ms = 0;
  // What each node can still store. A node that is missing takes nothing.
  std::map<NodeId, uint64_t> free_bytes = {};
  std::map<NodeId, Restarts> restarts = {};
};
// A node that is dead or in a crash loop, and is not replaced yet.
struct PendingReplacement {
  NodeId node;
  bool overdue = false;  // its timeout has passed
  std::string reason;    // for the operator
};
struct ReplacementPlan {
  std::optional<NodeId> next;  // the node to decommission now
  // The node to recommission. Its volume came back while an empty one was replacing it, so the moves to that one cannot finish.
  std::optional<NodeId> returned;
  std::vector<PendingReplacement> pending;
};
// By the settings replace_wiped_nodes and replace_dead_nodes_ms. A deleted topic whose replica cannot move does not delay the replacement
// of a dead node. That replica stays assigned to the node until the topic is purged, so an undelete never yields an empty partition.
ReplacementPlan PlanReplacement(const Image& image, const GroupSizes& sizes, const HealingOptions& options);

// Whether balancing starts when this new node registers, by the setting balance_on_join.
bool BalancesOnJoin(const NodeDescription& joining, const Image& image);

}  // namespace flotilla::metadata
