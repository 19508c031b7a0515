#include "server/metadata/metadata_log.h"

#include <algorithm>
#include <span>
#include <utility>

#include "raft/core/quorum.h"
#include "server/metadata/metadata_machine.h"

namespace flotilla::metadata {
namespace {

// The image lists a failed node as alive until the failure timeout, and a joint configuration without a quorum cannot be undone. A voter
// that has the committed log has replied since the record that asked for the change.
bool NewVotersLackQuorum(const raft::CoreStatus& leader, const raft::MembershipChange& change) {
  const Result<raft::Configuration> next = leader.configuration.Change(change);
  if (!next.ok() || !next->joint()) return false;
  return !raft::IsQuorum(next->Leave(), [&](ReplicaId voter) {
    return voter == leader.self || std::any_of(leader.replicas.begin(), leader.replicas.end(), [&](const raft::ReplicaStatus& replica) {
             return replica.id == voter && replica.match >= leader.commit;
           });
  });
}

}  // namespace

Result<LogIndex> HostMetadataLog::Propose(Term term, Bytes batch, uint64_t token, raft::ProposalSink& sink) {
  const raft::RaftCore* core = host_.Find(kMetadataGroup);
  if (core == nullptr || core->term() != term || !core->leads_surely()) {
    return Status(Reason::kNotLeader, "the metadata has another leader than when this was decided; nothing was done");
  }
  const raft::Proposal proposal{.kind = storage::EntryKind::kControl, .payload = std::move(batch)};
  return host_.Propose(kMetadataGroup, std::span(&proposal, 1), token, sink);
}

Status HostMetadataLog::ConfirmLeadership(uint64_t token, raft::ReadSink& sink) { return host_.ReadIndex(kMetadataGroup, token, sink); }

Status HostMetadataLog::ChangeMembers(const raft::MembershipChange& change, uint64_t token, raft::ProposalSink& sink) {
  const raft::RaftCore* core = host_.Find(kMetadataGroup);
  if (core != nullptr && core->leads_surely() && NewVotersLackQuorum(core->status(), change)) {
    return Status(Reason::kNotCaughtUp, "no majority of the new voters has replicated the committed metadata");
  }
  return host_.ProposeChange(kMetadataGroup, change, token, sink).status();
}

std::vector<MetadataLearner> HostMetadataLog::Learners() const {
  std::vector<MetadataLearner> learners;
  const raft::RaftCore* core = host_.Find(kMetadataGroup);
  if (core == nullptr || !core->leads_surely()) return learners;
  for (const raft::ReplicaStatus& replica : core->status().replicas) {
    const bool near = replica.state == raft::ProgressState::kReplicate && replica.lag <= limits::kPromotionLagEntriesMax;
    if (!replica.voter) learners.push_back({.node = replica.id.node, .match = replica.match, .caught_up = near});
  }
  return learners;
}

Status HostMetadataLog::TakeSnapshot() { return host_.TakeSnapshot(kMetadataGroup); }

}  // namespace flotilla::metadata
