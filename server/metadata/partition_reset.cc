#include "server/metadata/partition_reset.h"

#include <string>
#include <utility>

#include "server/feature_levels.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/placement.h"
#include "server/metadata/request_memory.h"

namespace flotilla::metadata {
namespace {

Status CheckPossible(const PartitionChoice& choice, const ResetPartition& request, const Image& image) {
  if (choice.topic->topic_namespace != kSystemNamespace) {
    const std::string advice = request.sound.empty() ? "if no node with a replica can be restarted, save the other partitions of topic " +
                                                           Quoted(choice.topic->name) + ", then delete and recreate it"
                                                     : "partition " + choice.name() + " has a healthy replica, so leave out --begin-anew";
    return About(Status(Reason::kInvalidArgument, "only partitions of system topics can be reset; " + advice), choice)
        .With("field", "begin_anew");
  }
  if (image.feature_level() < feature::kPartitionReset.level) {
    return Refuse(Refusal::kUnsupported, "partitions can be reset from feature level " + std::to_string(feature::kPartitionReset.level) +
                                             " on, and the cluster is at " + std::to_string(image.feature_level()) +
                                             "; when all nodes run the new version, raise it with: flotilla cluster upgrade")
        .With("feature_level", image.feature_level())
        .With("needed", feature::kPartitionReset.level);
  }
  if (request.sound.empty()) return {};
  const uint64_t node = request.sound.front().node.value();
  return About(Refuse(Refusal::kReplicaExists,
                      "node " + std::to_string(node) + " has a healthy replica of partition " + choice.name() +
                          "; nothing was discarded. If that replica cannot lead, recover from it without --begin-anew"),
               choice)
      .With("node_id", node);
}

// The topic's replication factor, or one replica if too few nodes are alive; the others are added later (replication.h).
std::vector<NodeId> NodesForReset(const Topic& topic, const Image& image, uint64_t seed) {
  for (const uint32_t replicas : {topic.replication_factor, 1U}) {
    const Placement placement = PlaceReplicas(PlacementNodes(image, &topic), {.partitions = 1,
                                                                              .replication_factor = replicas,
                                                                              .replicas_per_node_max = NodeReplicasMax(image),
                                                                              .seed = seed,
                                                                              .leader_racks = LeaderRacksOf(image, topic)});
    if (!placement.partitions.empty()) return placement.partitions.front();
  }
  return {};
}

Result<Decision> Begin(const ResetPartition& request, const Image& image, const Context& context) {
  FLOTILLA_ASSIGN_OR_RETURN(const PartitionChoice choice, SelectPartition(request.topic, request.partition, image));
  FLOTILLA_RETURN_IF_ERROR(CheckPossible(choice, request, image));
  const std::vector<NodeId> nodes = NodesForReset(*choice.topic, image, context.seed);
  if (nodes.empty()) {
    return Refuse(Refusal::kNotEnoughNodes, "no live, active node has capacity for partition " + choice.name() + "; start one")
        .With("replication_factor", uint64_t{1})
        .With("live_nodes", image.NodesForReplicas().size());
  }
  Record out;
  record::PartitionBegunAnew& record = *out.mutable_partition_begun_anew();
  record.set_group_id(choice.partition->group.value());
  record.set_next_group_id(image.next_group.value());
  for (const NodeId node : nodes) record.add_replicas()->set_node_id(node.value());
  record.set_at_ms(context.now_ms);
  return Decision{.records = {std::move(out)}, .outcome = {.topic = choice.topic->id}};
}

}  // namespace

Result<Decision> DecidePartitionReset(const ResetPartition& request, const Image& image, const Context& context) {
  Fingerprint fingerprint("begin_anew");
  fingerprint.Add(request.topic.name).Add(request.topic.id.bytes()).Add(static_cast<uint64_t>(request.partition));
  return DecideOnce({request.tag, fingerprint.value()}, image, context, [&] { return Begin(request, image, context); });
}

}  // namespace flotilla::metadata
