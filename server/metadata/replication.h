// Changes of a topic's replication factor. The new factor is one record (ReplicationFactorChanged). The partitions are then reassigned a
// few at a time, by ordinary targets (moves.h). After a failover the next metadata leader finds the partitions that differ from their
// topic's factor, and continues.
//
// System topics are created with as many replicas as the cluster's nodes allow. They grow automatically to the default factor.
#pragma once

#include <string>
#include <vector>

#include "server/metadata/decision.h"
#include "server/metadata/move_plan.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {

struct SetReplicationFactor {
  TopicSelector topic;  // may be a system topic
  int64_t replication_factor = 0;
  RequestTag tag = {};
};
// NOT_INITIALIZED, TOPIC_NOT_FOUND, INVALID_ARGUMENT (not 1, 3 or 5; below the default factor for a system topic), UNSUPPORTED (the feature
// level), NOT_ENOUGH_NODES, LIMIT_EXCEEDED (the nodes are at their replica limit). No records if the factor is unchanged.
Result<Decision> DecideReplicationFactor(const SetReplicationFactor& request, const Image& image, const Context& context);

struct ResizePlan {
  // ReplicasRetargeted records, at most one per partition.
  std::vector<Record> targets;
  // Messages about partitions that cannot reach their replication factor now: "orders/3: why".
  std::vector<std::string> obstacles;
};
// Whether its replica count differs from its topic's factor. False while it is growing back after an unsafe recovery (survivors.h).
bool NeedsResizing(const Image& image, const Topic& topic, const Partition& partition);
// The reassignments of such partitions that may start now, given those in progress.
ResizePlan PlanResizing(const Image& image, const Context& context, const MovePlanOptions& options);

// Records that raise the factor of system topics, where that has become possible.
std::vector<Record> PlanSystemGrowth(const Image& image);
// A message that explains why system topics are below the default replication factor. Empty if they are not, or if there is one node.
std::string SystemGrowthObstacle(const Image& image);

// Returns the partition's nodes plus enough others to make `replicas`, preferring nodes that the partition is leaving. Empty: too few nodes
// have capacity.
std::vector<NodeId> NodesToGrow(const Image& image, const Topic& topic, Partition partition, size_t replicas, uint64_t seed);
// Returns the nodes that remain when the partition shrinks to `replicas`. In order of preference: replicas from before the current
// reassignment, live nodes, distinct racks, the preferred leader, less loaded nodes.
std::vector<NodeId> NodesToKeep(const Image& image, const Partition& partition, size_t replicas);

}  // namespace flotilla::metadata
