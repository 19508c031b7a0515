#include "server/metadata/healing.h"

#include <algorithm>
#include <vector>

#include "server/metadata/config_schema.h"
#include "server/metadata/node_changes.h"

namespace flotilla::metadata {
namespace {

// The replicas of the partition in the rack of `node`, without those on `node` and on `leaving`.
size_t RackNeighbours(const Node& node, const Partition& partition, NodeId leaving, const Image& image) {
  if (node.description.rack.empty()) return 0;
  return static_cast<size_t>(std::ranges::count_if(partition.replicas, [&](const ReplicaId& replica) {
    return replica.node != node.id && replica.node != leaving && image.FindNode(replica.node)->description.rack == node.description.rack;
  }));
}

// Whether every replica of `dead` has a place with free disk space, in a rack that keeps its partition as spread as it is.
bool OthersCanTakeOver(const Node& dead, const Image& image, const GroupSizes& sizes, std::map<NodeId, uint64_t> free_bytes) {
  const std::vector<const Node*> takers = image.NodesForReplicas();
  bool possible = true;
  image.ForEachReplicaOn(dead.id, [&](GroupId group, const ReplicaId&) {
    const Partition& partition = *image.FindPartition(group);
    if (!possible || !partition.WantedOn(dead.id).valid()) return;
    const size_t neighbours = RackNeighbours(dead, partition, dead.id, image);
    uint64_t* emptiest = nullptr;
    for (const Node* taker : takers) {
      if (partition.WantedOn(taker->id).valid() || RackNeighbours(*taker, partition, dead.id, image) > neighbours) continue;
      if (uint64_t& free = free_bytes[taker->id]; emptiest == nullptr || free > *emptiest) emptiest = &free;
    }
    const auto size = sizes.find(group);
    possible = emptiest != nullptr && size != sizes.end() && *emptiest > size->second;
    if (possible) *emptiest -= size->second;
  });
  return possible;
}

// A drained node is down for maintenance. Recommissioning a dead node restarts its time.
bool IsOverdue(const Node& dead, const Image& image, const HealingOptions& options) {
  const int64_t after_ms = IntegerOf(EffectiveSetting(image, "replace_dead_nodes_ms"));
  const int64_t dead_ms = options.now_ms - std::max(dead.liveness_changed_at_ms, dead.mode_changed_at_ms);
  return after_ms >= 0 && dead.mode == NodeMode::kActive && std::min(dead_ms, options.observed_ms) >= after_ms;
}

}  // namespace

bool IsSameMachine(const NodeDescription& a, const NodeDescription& b) { return a.name == b.name && a.peer_address == b.peer_address; }

bool IsWiped(const Node& node, const Image& image) {
  return !node.alive && std::ranges::any_of(image.NodesForReplicas(),
                                            [&node](const Node* live) { return IsSameMachine(live->description, node.description); });
}

std::optional<NodeId> PlanReplacement(const Image& image, const GroupSizes& sizes, const HealingOptions& options) {
  const bool replaces_wiped = EffectiveSetting(image, "replace_wiped_nodes").value == "true";
  std::optional<NodeId> next;
  image.nodes.ForEach([&](NodeId id, const Shared<Node>& node) {
    if (next || node->alive || node->mode == NodeMode::kDecommissioning) return;
    // Its successor has room for all it had. A partition without a majority waits, and delays no other.
    if (replaces_wiped && IsWiped(*node, image)) next = id;
    if (next || !IsOverdue(*node, image, options)) return;
    const bool allowed = DecideNodeMode({.node = id, .mode = NodeMode::kDecommissioning, .validate_only = true}, image, {}).ok();
    if (allowed && OthersCanTakeOver(*node, image, sizes, options.free_bytes)) next = id;
  });
  return next;
}

// The successor of a wiped node gets that node's replicas instead.
bool BalancesOnJoin(const NodeDescription& joining, const Image& image) {
  bool succeeds = false;
  image.nodes.ForEach([&](NodeId, const Shared<Node>& node) { succeeds |= IsSameMachine(node->description, joining); });
  return !succeeds && !image.balancing && EffectiveSetting(image, "balance_on_join").value == "true";
}

}  // namespace flotilla::metadata
