// How many replicas topics have, when that changes. The factor is one record (ReplicationFactorChanged); the partitions follow by
// themselves, some at a time, each by a target like any other (moves.h). So whoever dies meanwhile, the next leader of the metadata sees
// which partitions are not as their topic wants them, and goes on.
//
// System topics were made with as many replicas as the cluster had nodes for. They grow by themselves to what topics have by default.
#pragma once

#include <string>
#include <vector>

#include "server/metadata/decision.h"
#include "server/metadata/move_plan.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {

struct SetReplicationFactor {
  TopicSelector topic;  // also one of the cluster's own
  int64_t replication_factor = 0;
  RequestTag tag = {};
};
// NOT_INITIALIZED, TOPIC_NOT_FOUND, INVALID_ARGUMENT (not 1, 3 or 5; fewer for a system topic than topics have by default), UNSUPPORTED
// (the feature level), NOT_ENOUGH_NODES, LIMIT_EXCEEDED (nodes have no room). No records when the topic has this factor.
Result<Decision> DecideReplicationFactor(const SetReplicationFactor& request, const Image& image, const Context& context);

struct ResizePlan {
  // ReplicasRetargeted, each of another partition.
  std::vector<Record> targets;
  // Partitions that cannot get as many replicas as they should have now, for people: "orders/3: why".
  std::vector<std::string> obstacles;
};
// What may begin now for partitions that have more or fewer replicas than their topic wants, given what is under way. Those that went on
// alone are not among them while they grow back (survivors.h).
ResizePlan PlanResizing(const Image& image, const Context& context, const MovePlanOptions& options);

// Factors of system topics that can be larger by now.
std::vector<Record> PlanSystemGrowth(const Image& image);
// Why system topics have fewer replicas than topics have by default, for people; empty: they do not, or there is one node.
std::string SystemGrowthObstacle(const Image& image);

// The partition's nodes and so many others that there are `replicas`; those that are leaving are taken back first. None: there are not
// enough nodes with room.
std::vector<NodeId> NodesToGrow(const Image& image, const Topic& topic, Partition partition, size_t replicas, uint64_t seed);
// Those that stay when there shall be `replicas`, fewer than now: first who was there before the change under way, then who lives, then
// other racks, then who should lead, then who carries less.
std::vector<NodeId> NodesToKeep(const Image& image, const Partition& partition, size_t replicas);

}  // namespace flotilla::metadata
