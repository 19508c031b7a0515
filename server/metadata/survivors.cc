#include "server/metadata/survivors.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/metadata/moves.h"
#include "server/metadata/node_rules.h"
#include "server/metadata/replication.h"
#include "server/metadata/request_memory.h"

namespace flotilla::metadata {
namespace {

bool Contains(const std::vector<ReplicaId>& replicas, const ReplicaId& id) {
  return std::find(replicas.begin(), replicas.end(), id) != replicas.end();
}

Record RecordOf(const Partition& partition, const ReplicaId& kept, const ChooseSurvivor& request, int64_t now_ms) {
  Record out;
  record::SurvivorChosen& record = *out.mutable_survivor_chosen();
  record.set_group_id(partition.group.value());
  record.set_placement_epoch(partition.placement_epoch + 1);
  record.mutable_kept()->set_node_id(kept.node.value());
  record.mutable_kept()->set_incarnation(kept.incarnation);
  record.set_next_incarnation(partition.next_incarnation);
  std::vector<ReplicaId> given_up = partition.Existing();
  std::sort(given_up.begin(), given_up.end());
  for (const ReplicaId& replica : given_up) {
    if (replica == kept) continue;
    record::PartitionReplica& lost = *record.add_lost();
    lost.set_node_id(replica.node.value());
    lost.set_incarnation(replica.incarnation);
  }
  record.set_end_offset(request.end.value());
  record.set_committed_offset(request.committed.value());
  record.set_at_ms(now_ms);
  return out;
}

// Why the replica that `request` keeps cannot survive.
std::string WhyNoSurvivor(const ChooseSurvivor& request, const PartitionChoice& choice, const Image& image) {
  if (request.sound.empty()) {
    const bool system = choice.topic->topic_namespace == kSystemNamespace;
    return "no reachable node has a healthy replica of partition " + choice.name() +
           (system ? "; if none can be restarted, reset the partition to empty with --begin-anew"
                   : "; if health reports DATA_SET_ASIDE for it, export that copy before you delete the topic");
  }
  const auto* survival = image.survivals.Find(choice.partition->group);
  if (survival != nullptr && Contains(request.sound, (*survival)->kept)) {
    return "partition " + choice.name() + " is already being recovered on node " + std::to_string((*survival)->kept.node.value()) +
           "; wait until it has a leader";
  }
  std::string sound;
  for (const ReplicaId& replica : request.sound) sound += (sound.empty() ? "" : ", ") + std::to_string(replica.node.value());
  return "node " + std::to_string(request.keep.value()) + " has no healthy replica of partition " + choice.name() +
         "; these nodes have: " + sound;
}

Result<Decision> Choose(const ChooseSurvivor& request, const Image& image, const Context& context) {
  const Result<PartitionChoice> choice = SelectPartition(request.topic, request.partition, image);
  if (!choice.ok()) return choice.status();
  const Partition& partition = *choice->partition;
  if (request.quorum_alive) {
    return About(Refuse(Refusal::kQuorumAlive, "a majority of the replicas of partition " + choice->name() +
                                                   " is healthy, so it needs no recovery; nothing was discarded" +
                                                   (partition.movement ? "; cancel its move if that waits for a lost node" : "")),
                 *choice);
  }
  if (Result<const Node*> node = SelectNode(request.keep, image); !node.ok()) return node.status();
  const ReplicaId kept = partition.ReplicaOn(request.keep);
  if (!kept.valid() || !Contains(request.sound, kept)) {
    return About(Refuse(Refusal::kReplicaNotFound, WhyNoSurvivor(request, *choice, image)), *choice).With("node_id", request.keep.value());
  }
  return Decision{.records = {RecordOf(partition, kept, request, context.now_ms)},
                  .outcome = {.node = request.keep, .topic = choice->topic->id}};
}

}  // namespace

Result<Decision> DecideSurvivor(const ChooseSurvivor& request, const Image& image, const Context& context) {
  Fingerprint fingerprint("choose_survivor");
  fingerprint.Add(request.topic.name).Add(request.topic.id.bytes()).Add(static_cast<uint64_t>(request.partition));
  fingerprint.Add(request.asked_for.value());
  return DecideOnce({request.tag, fingerprint.value()}, image, context, [&] { return Choose(request, image, context); });
}

std::vector<Record> PlanRegrowth(const Image& image, const Context& context, std::vector<std::string>* obstacles) {
  std::vector<Record> records;
  image.survivals.ForEach([&](GroupId group, const Shared<Survival>&) {
    const Topic& topic = *image.FindTopic(image.groups.Find(group)->topic);
    const Partition& partition = *image.FindPartition(group);
    if (partition.movement || partition.replicas.size() >= topic.replication_factor) return;
    const std::vector<NodeId> nodes = NodesToGrow(image, topic, partition, topic.replication_factor, context.seed);
    if (!nodes.empty()) return records.push_back(RetargetOf(image, partition, nodes, MoveCause::kRebuild, context.now_ms));
    if (obstacles != nullptr)
      obstacles->push_back(PartitionName(topic, partition) + ": too few live nodes have capacity; add or start one");
  });
  return records;
}

}  // namespace flotilla::metadata
