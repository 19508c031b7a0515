#include "server/metadata/placement.h"

#include <algorithm>
#include <tuple>

#include "server/metadata/config_schema.h"
#include "server/metadata/failure_domains.h"

namespace flotilla::metadata {
namespace {

uint64_t Mix(uint64_t z) {
  z += 0x9E3779B97F4A7C15ULL;
  z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9ULL;
  z = (z ^ (z >> 27)) * 0x94D049BB133111EBULL;
  return z ^ (z >> 31);
}

// Decides between nodes that are alike, differently for each partition.
uint64_t Lot(uint64_t seed, size_t partition, NodeId node) { return Mix(Mix(seed ^ partition) ^ node.value()); }

class Placer {
 public:
  Placer(std::vector<PlacementNode> nodes, const PlacementRequest& request) : nodes_(std::move(nodes)), request_(request) {}

  // One more place beside those that are taken; null: there is no room. The nodes are all on machines that may take it.
  const PlacementNode* PlaceBeside(const std::vector<PlacementNode*>& taken) { return BestReplica(taken, 0, SIZE_MAX); }

  // The nodes for one partition; fewer than asked for when there is no room.
  std::vector<NodeId> Place(size_t partition) {
    std::vector<PlacementNode*> chosen;
    while (chosen.size() < request_.replication_factor) {
      PlacementNode* node = BestReplica(chosen, partition, kSharedMachine);
      if (node == nullptr) return {};
      chosen.push_back(node);
    }
    if (!chosen[chosen.size() / 2]->alive) return {};  // the live ones were chosen first
    std::iter_swap(chosen.begin(), BestLeader(chosen, partition));
    ++chosen.front()->load.preferred_leaders;
    ++chosen.front()->topic.preferred_leaders;
    std::vector<NodeId> ids;
    for (PlacementNode* node : chosen) {
      ++node->load.replicas;
      ++node->topic.replicas;
      ids.push_back(node->id);
    }
    return ids;
  }

 private:
  bool InLeaderRack(const PlacementNode& node) const { return IsIn(request_.leader_racks, node.rack); }

  static size_t Crowd(const PlacementNode& node, const std::vector<PlacementNode*>& chosen) {
    size_t crowd = 0;
    for (const PlacementNode* other : chosen) crowd += Closeness(node, *other);
    return crowd;
  }

  PlacementNode* BestReplica(const std::vector<PlacementNode*>& chosen, size_t partition, size_t crowd_limit) {
    const bool needs_leader = std::ranges::none_of(chosen, [this](const PlacementNode* node) { return InLeaderRack(*node); });
    const auto rank = [&](const PlacementNode& node) {
      return std::tuple(!node.alive, Crowd(node, chosen), needs_leader && !InLeaderRack(node), node.suspected, node.topic.replicas,
                        node.load.replicas, Lot(request_.seed, partition, node.id));
    };
    PlacementNode* best = nullptr;
    for (PlacementNode& node : nodes_) {
      if (node.load.replicas >= request_.replicas_per_node_max) continue;
      if (std::find(chosen.begin(), chosen.end(), &node) != chosen.end() || Crowd(node, chosen) >= crowd_limit) continue;
      if (best == nullptr || rank(node) < rank(*best)) best = &node;
    }
    return best;
  }

  std::vector<PlacementNode*>::iterator BestLeader(std::vector<PlacementNode*>& chosen, size_t partition) const {
    const auto rank = [&](const PlacementNode* node) {
      return std::tuple(!node->alive, !node->leads, !InLeaderRack(*node), node->topic.preferred_leaders, node->load.preferred_leaders,
                        Lot(~request_.seed, partition, node->id));
    };
    return std::min_element(chosen.begin(), chosen.end(),
                            [&](const PlacementNode* a, const PlacementNode* b) { return rank(a) < rank(b); });
  }

  std::vector<PlacementNode> nodes_;
  const PlacementRequest request_;
};

PlacementNode PlacementOf(const Node& node, const Image& image) {
  return {.id = node.id,
          .rack = node.description.rack,
          .load = image.LoadOf(node.id),
          .topic = {},
          .leads = node.takes_leaders(),
          .alive = node.alive,
          .machine = node.description.machine};
}

}  // namespace

Placement PlaceReplicas(std::vector<PlacementNode> nodes, const PlacementRequest& request) {
  Placer placer(std::move(nodes), request);
  Placement placement;
  for (size_t i = 0; i < request.partitions; ++i) {
    std::vector<NodeId> replicas = placer.Place(i);
    if (replicas.empty()) return placement;
    placement.partitions.push_back(std::move(replicas));
  }
  return placement;
}

std::vector<PlacementNode> PlacementNodes(const Image& image, const Topic* topic) {
  std::vector<PlacementNode> nodes;
  for (const Node* node : image.NodesForReplicas()) nodes.push_back(PlacementOf(*node, image));
  if (topic == nullptr) return nodes;
  for (const Shared<Partition>& partition : topic->partitions) {
    for (PlacementNode& node : nodes) {
      if (partition->WantedOn(node.id).valid()) ++node.topic.replicas;
      if (partition->preferred_leader == node.id) ++node.topic.preferred_leaders;
    }
  }
  return nodes;
}

void AddDeadNodes(const Image& image, std::vector<PlacementNode>* nodes) {
  image.nodes.ForEach([&](NodeId, const Shared<Node>& node) {
    if (!node->alive && node->mode != NodeMode::kDecommissioning) nodes->push_back(PlacementOf(*node, image));
  });
}

NodeId PlaceInstead(const Image& image, const Topic& topic, const Partition& partition, const ReplacementRequest& request) {
  std::vector<PlacementNode> nodes = PlacementNodes(image, &topic);
  std::erase_if(nodes, [&](const PlacementNode& node) {
    return partition.ReplicaOn(node.id).valid() || CrowdsMachine(image, partition, request.from, node.id);
  });
  // Those that stay, for their racks.
  std::vector<PlacementNode> staying;
  for (const ReplicaId& replica : partition.replicas) {
    const Node* node = image.FindNode(replica.node);
    if (replica.node != request.from && node != nullptr) staying.push_back(PlacementOf(*node, image));
  }
  std::vector<PlacementNode*> taken;
  for (PlacementNode& node : staying) taken.push_back(&node);
  Placer placer(std::move(nodes), {.partitions = 1,
                                   .replication_factor = 1,
                                   .replicas_per_node_max = NodeReplicasMax(image),
                                   .seed = request.seed,
                                   .leader_racks = LeaderRacksOf(image, topic)});
  const PlacementNode* best = placer.PlaceBeside(taken);
  return best == nullptr ? NodeId{} : best->id;
}

}  // namespace flotilla::metadata
