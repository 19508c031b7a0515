#include "server/broker/cluster/catch_up.h"

#include <glog/logging.h>

#include <algorithm>
#include <vector>

#include "server/metadata/healing.h"

namespace flotilla::broker {
namespace {

// In ticks of 50 ms.
constexpr raft::Tick kCatchUpCheckTicks = 5;
// A replica that took longer to apply a read index has fallen behind again meanwhile, and asks once more.
constexpr raft::Tick kCatchUpReadTicksMax = 100;
// Elections after a restart of the whole cluster are over by then.
constexpr raft::Tick kCatchUpElectionTicks = 200;
// The other replicas may have a leader that does not reach this node yet, because DNS still has the node's old address.
constexpr raft::Tick kCatchUpUnreachedTicks = 2400;

const std::vector<ReplicaId>& VotersOf(const metadata::Partition& partition) {
  return partition.movement ? partition.movement->settled : partition.replicas;
}

}  // namespace

void CatchUp::Tick() {
  if (obstacle_.empty() || !member_.replicas.confirmed() || member_.time.now() % kCatchUpCheckTicks != 0) return;
  if (!confirmed_at_) confirmed_at_ = member_.time.now();
  obstacle_ = CheckPredecessors();
  if (obstacle_.empty()) obstacle_ = CheckReplicas();
  if (!obstacle_.empty()) return;
  reads_.clear();
  LOG(INFO) << "caught_up node=" << member_.self;
}

std::string CatchUp::CheckPredecessors() const {
  const metadata::Image& image = member_.image();
  const metadata::Node* self = image.FindNode(member_.self);
  const raft::RaftCore* quorum = member_.host.Find(metadata::kMetadataGroup);
  if (self == nullptr || quorum == nullptr) return "waiting for the metadata";
  std::string obstacle;
  image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
    if (id == self->id || !metadata::IsSameMachine(node->description, self->description)) return;
    size_t replicas = 0;
    image.ForEachReplicaOn(id, [&](GroupId group, const ReplicaId&) { replicas += IsRecoverable(*image.FindPartition(group)) ? 1 : 0; });
    const raft::Configuration& voters = quorum->configuration();
    if (replicas == 0 && !voters.joint() && std::ranges::count(voters.voters, id, &ReplicaId::node) == 0) return;
    const std::string number = std::to_string(id.value());
    obstacle =
        "this node was node " + number + " before its disk was wiped; " +
        (replicas == 0 ? "its metadata vote is not replaced yet" : std::to_string(replicas) + " of its replicas are not rebuilt yet");
    if (node->mode != metadata::NodeMode::kDecommissioning) obstacle += "; set replace_wiped_nodes, or run flotilla node remove " + number;
  });
  return obstacle;
}

bool CatchUp::IsRecoverable(const metadata::Partition& partition) const {
  const metadata::Image& image = member_.image();
  const auto wiped = std::ranges::count_if(VotersOf(partition), [&image](const ReplicaId& replica) {
    const metadata::Node* node = image.FindNode(replica.node);
    return node == nullptr || metadata::IsWiped(*node, image);
  });
  return 2 * wiped < std::ssize(VotersOf(partition));
}

std::string CatchUp::CheckReplicas() {
  const std::vector<metadata::DamagedReplica> damaged = member_.replicas.Damaged();
  size_t behind = 0;
  member_.image().ForEachReplicaOn(member_.self, [&](GroupId group, const ReplicaId& replica) {
    const metadata::Partition& partition = *member_.image().FindPartition(group);
    const bool votes = partition.WantedOn(member_.self) == replica && std::ranges::count(VotersOf(partition), replica) != 0;
    if (votes && !std::ranges::binary_search(damaged, metadata::DamagedReplica{group, replica}) && !HasCaughtUp(group)) ++behind;
  });
  return behind == 0 ? "" : std::to_string(behind) + " replicas are catching up";
}

bool CatchUp::OthersHaveMajority(GroupId group) const {
  const std::vector<ReplicaId>& voters = VotersOf(*member_.image().FindPartition(group));
  const auto live = std::ranges::count_if(voters, [this](const ReplicaId& replica) {
    const metadata::Node* node = member_.image().FindNode(replica.node);
    return replica.node != member_.self && node != nullptr && node->alive;
  });
  return 2 * live > std::ssize(voters);
}

bool CatchUp::HasCaughtUp(GroupId group) {
  Read& read = reads_[group];
  const raft::RaftCore* core = member_.host.Find(group);
  if (read.done || core == nullptr) return read.done;
  if (!core->fault().ok()) return true;
  if (!core->leader().valid()) {
    return member_.time.now() >= *confirmed_at_ + (OthersHaveMajority(group) ? kCatchUpUnreachedTicks : kCatchUpElectionTicks);
  }
  if (read.asked_at) return false;
  read.asked_at = member_.time.now();
  if (!member_.host.ReadIndex(group, group.value(), *this).ok()) read.asked_at.reset();
  return false;
}

void CatchUp::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  const auto read = reads_.find(GroupId{token});
  if (read == reads_.end() || !read->second.asked_at) return;
  read->second = {.done = status.ok() && member_.time.now() <= *read->second.asked_at + kCatchUpReadTicksMax};
}

}  // namespace flotilla::broker
