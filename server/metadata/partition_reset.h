// A partition of a system topic of which no copy is left. Nobody can delete such a topic and make it again, so the partition begins anew,
// empty, as another Raft group (PartitionBegunAnew). The id of that group was never given before: what the old one has said can be told
// from what the new one says, and replicas of the old one that come back are deleted like those of a topic that is gone.
#pragma once

#include <cstdint>
#include <vector>

#include "server/metadata/decision.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {

struct ResetPartition {
  TopicSelector topic;
  int64_t partition = 0;
  // Replicas that were asked just now and are sound.
  std::vector<ReplicaId> sound = {};
  RequestTag tag = {};
};
// NOT_INITIALIZED, TOPIC_NOT_FOUND, PARTITION_NOT_FOUND, INVALID_ARGUMENT (a topic of users), UNSUPPORTED (the feature level),
// REPLICA_EXISTS (there is a sound one), NOT_ENOUGH_NODES (none lives that takes replicas).
Result<Decision> DecidePartitionReset(const ResetPartition& request, const Image& image, const Context& context);

}  // namespace flotilla::metadata
