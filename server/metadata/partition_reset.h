// Resets a system topic's partition that has lost all replicas. System topics cannot be deleted and recreated, so the partition restarts
// empty as a new Raft group (PartitionBegunAnew). The group id is new: messages of the old group cannot be confused with the new one's, and
// returning replicas of the old group are deleted like those of a deleted topic.
#pragma once

#include <cstdint>
#include <vector>

#include "server/metadata/decision.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {

struct ResetPartition {
  TopicSelector topic;
  int64_t partition = 0;
  // Replicas that were just queried and are healthy.
  std::vector<ReplicaId> sound = {};
  RequestTag tag = {};
};
// NOT_INITIALIZED, TOPIC_NOT_FOUND, PARTITION_NOT_FOUND, INVALID_ARGUMENT (not a system topic), UNSUPPORTED (the feature level),
// REPLICA_EXISTS (a healthy replica exists), NOT_ENOUGH_NODES (no live node accepts replicas).
Result<Decision> DecidePartitionReset(const ResetPartition& request, const Image& image, const Context& context);

}  // namespace flotilla::metadata
