#include "server/broker/cluster/leadership_transfers.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

namespace flotilla::broker {
namespace {

// A failed transfer of the metadata's leadership is retried after 5 s, because nothing is decided during a transfer.
constexpr raft::Tick kLeaveMetadataTicks = 100;

}  // namespace

void LeadershipTransfers::Balance(bool unfit) {
  const metadata::Node* node = context_.image().FindNode(context_.self);
  const bool stays = !unfit && (node == nullptr || node->mode == metadata::NodeMode::kActive);
  ShowReluctance(unfit);
  FindLeadershipsToTransfer(stays);
  std::vector<metadata::LedGroup> led;
  for (const GroupId group : to_transfer_.groups) {
    const raft::RaftCore* core = context_.host.Find(group);
    if (core != nullptr && core->role() == raft::Role::kLeader) led.push_back({.group = group, .caught_up = VotersNear(*core)});
  }
  for (const metadata::LeaderTransfer& transfer : balancer_.Next(context_.image(), led, {.now = context_.host.now(), .unfit = unfit})) {
    const Status begun = context_.host.TransferLeadership(transfer.group, transfer.to);
    LOG(INFO) << "leader_goes group=" << transfer.group << " to=" << transfer.to << " status=" << begun;
  }
  if (!stays) LeaveMetadata();
}

void LeadershipTransfers::FindLeadershipsToTransfer(bool stays) {
  const bool unchanged =
      to_transfer_.leaders_sequence == context_.leaders.sequence() && to_transfer_.metadata_version == context_.image().version;
  // A node that gives up its leaderships also transfers those that the leader table does not show, because nothing commits in them.
  if (unchanged && stays && to_transfer_.stays) return;
  to_transfer_ = {
      .leaders_sequence = context_.leaders.sequence(), .metadata_version = context_.image().version, .stays = stays, .groups = {}};
  context_.replicas.ForEachOpen([&](GroupId group, const partition::Partition&) {
    const raft::RaftCore* core = context_.host.Find(group);
    if (core == nullptr || core->role() != raft::Role::kLeader) return;
    const metadata::Partition* partition = context_.image().FindPartition(group);
    if (partition != nullptr && (!stays || partition->preferred_leader != context_.self)) to_transfer_.groups.push_back(group);
  });
  std::sort(to_transfer_.groups.begin(), to_transfer_.groups.end());
}

// Lowers the election priority. This is repeated, because replicas are opened meanwhile.
void LeadershipTransfers::ShowReluctance(bool reluctant) {
  if (!std::exchange(reluctant_, reluctant) && !reluctant) return;
  const uint32_t priority = reluctant ? raft::kPriorityReluctant : raft::kPriorityNormal;
  context_.replicas.ForEachOpen([&](GroupId group, const partition::Partition&) { context_.host.SetPriority(group, priority); });
  context_.host.SetPriority(metadata::kMetadataGroup, priority);
}

// The other voters that are active and nearly caught up, by ascending lag.
std::vector<ReplicaId> LeadershipTransfers::VotersNear(const raft::RaftCore& core) const {
  std::vector<ReplicaId> near;
  std::vector<raft::ReplicaStatus> replicas = core.status().replicas;
  std::stable_sort(replicas.begin(), replicas.end(), [](const auto& a, const auto& b) { return a.lag < b.lag; });
  for (const raft::ReplicaStatus& replica : replicas) {
    const bool answers = replica.last_active + context_.election_ticks > context_.host.now();
    const bool has_it = replica.state == raft::ProgressState::kReplicate && replica.lag <= flotilla::limits::kPromotionLagEntriesMax;
    if (replica.voter && answers && has_it) near.push_back(replica.id);
  }
  return near;
}

// Of those, the ones on nodes that take leaderships.
std::vector<ReplicaId> LeadershipTransfers::HeirsOf(const raft::RaftCore& core) const {
  std::vector<ReplicaId> heirs = VotersNear(core);
  std::erase_if(heirs, [this](const ReplicaId& heir) {
    const metadata::Node* node = context_.image().FindNode(heir.node);
    return node == nullptr || !node->takes_leaders();
  });
  return heirs;
}

// A node that leads nothing else does not lead the metadata either, if another one can.
void LeadershipTransfers::LeaveMetadata() {
  const raft::RaftCore* core = context_.host.Find(metadata::kMetadataGroup);
  if (core == nullptr || !core->leads_surely() || leave_metadata_at_ > context_.host.now()) return;
  const std::vector<ReplicaId> heirs = HeirsOf(*core);
  if (heirs.empty()) return;
  leave_metadata_at_ = context_.host.now() + kLeaveMetadataTicks;
  // Each attempt has another target, because the last one may be unable to lead.
  const ReplicaId heir = heirs[leave_metadata_at_ / kLeaveMetadataTicks % heirs.size()];
  const Status begun = context_.host.TransferLeadership(metadata::kMetadataGroup, heir);
  LOG(INFO) << "metadata_leader_goes to=" << heir << " status=" << begun;
}

void LeadershipTransfers::HandOver() {
  const auto hand_over = [this](GroupId group) {
    const raft::RaftCore* core = context_.host.Find(group);
    if (core == nullptr || core->role() != raft::Role::kLeader) return;
    context_.host.SetPriority(group, raft::kPriorityNever);
    const std::vector<ReplicaId> heirs = HeirsOf(*core);
    const ReplicaId heir = heirs.empty() ? kNoReplica : heirs[handed_over_ % heirs.size()];
    const Status begun = context_.host.TransferLeadership(group, heir);
    VLOG(1) << "handing_over group=" << group << " status=" << begun;
  };
  context_.replicas.ForEachOpen([&](GroupId group, const partition::Partition&) { hand_over(group); });
  hand_over(metadata::kMetadataGroup);
  ++handed_over_;
}

bool LeadershipTransfers::leads_nothing() const {
  const auto leads_others = [this](GroupId group) {
    const raft::RaftCore* core = context_.host.Find(group);
    return core != nullptr && core->role() == raft::Role::kLeader && core->configuration().voters.size() > 1;
  };
  bool leads = leads_others(metadata::kMetadataGroup);
  context_.replicas.ForEachOpen([&](GroupId group, const partition::Partition&) { leads |= leads_others(group); });
  return !leads;
}

}  // namespace flotilla::broker
