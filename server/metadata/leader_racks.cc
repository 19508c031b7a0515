#include "server/metadata/leader_racks.h"

#include <algorithm>
#include <map>

#include "server/errors/refusal.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {
namespace {

constexpr size_t kLeaderRacksBytesMax = 1024;

bool IsNodeIn(const Image& image, const LeaderRacks& racks, NodeId id) {
  const Node* node = image.FindNode(id);
  return node != nullptr && IsIn(racks, node->description.rack);
}

template <typename Visit>
void ForEachTopicWithRacks(const Image& image, Visit visit) {
  image.topics.ForEach([&](const Uuid&, const Shared<Topic>& topic) {
    if (const LeaderRacks racks = LeaderRacksOf(image, *topic); !racks.empty() && !topic->shelved) visit(*topic, racks);
  });
}

}  // namespace

LeaderRacks LeaderRacksOf(const Image& image, const Topic& topic) {
  return SplitNameList(EffectiveSetting(image, topic, kLeaderRacksSetting).value);
}

// The names of racks have the characters of the names of topics.
Status CheckLeaderRacks(std::string_view value) {
  if (value.size() > kLeaderRacksBytesMax) {
    return OverLimit(
        kLeaderRacksSetting,
        "setting leader_racks has " + std::to_string(value.size()) + " bytes; the limit is " + std::to_string(kLeaderRacksBytesMax),
        value.size(), kLeaderRacksBytesMax);
  }
  for (const std::string& rack : SplitNameList(value)) {
    if (CheckTopicName(rack).ok()) continue;
    return WrongField(kLeaderRacksSetting, "setting leader_racks cannot be " + Quoted(value) +
                                               "; it takes racks as in node.rack, separated by commas and without spaces");
  }
  return {};
}

std::vector<PlannedLeader> PlanLeaderRacks(const Image& image) {
  std::vector<PlannedLeader> changes;
  ForEachTopicWithRacks(image, [&](const Topic& topic, const LeaderRacks& racks) {
    std::map<NodeId, size_t> led;
    for (const Shared<Partition>& partition : topic.partitions) ++led[partition->preferred_leader];
    for (const Shared<Partition>& partition : topic.partitions) {
      if (partition->movement || IsNodeIn(image, racks, partition->preferred_leader)) continue;
      NodeId best;
      for (const ReplicaId& replica : partition->replicas) {
        if (!IsNodeIn(image, racks, replica.node) || !image.FindNode(replica.node)->takes_leaders()) continue;
        if (best == NodeId{} || led[replica.node] < led[best]) best = replica.node;
      }
      if (best == NodeId{}) continue;
      ++led[best];
      changes.push_back({partition->group, best});
    }
  });
  return changes;
}

std::string LeaderRacksProblem(const Image& image) {
  std::vector<std::string> outside;
  std::vector<std::string> without_nodes;
  const std::vector<const Node*> nodes = image.NodesForReplicas();
  ForEachTopicWithRacks(image, [&](const Topic& topic, const LeaderRacks& racks) {
    const bool has_node = std::ranges::any_of(nodes, [&](const Node* node) { return IsIn(racks, node->description.rack); });
    for (const Shared<Partition>& partition : topic.partitions) {
      if (std::ranges::any_of(partition->replicas, [&](const ReplicaId& replica) { return IsNodeIn(image, racks, replica.node); }))
        continue;
      (has_node ? outside : without_nodes).push_back(PartitionName(topic, *partition));
    }
  });
  if (!without_nodes.empty()) {
    return "no live node is in the leader_racks of " + NamesOf(without_nodes) + "; correct the setting, also its case, or add a node there";
  }
  return outside.empty() ? "" : "no replica is in the leader_racks of " + NamesOf(outside) + "; run flotilla cluster balance --apply";
}

}  // namespace flotilla::metadata
