// Transfers this node's leaderships: to the preferred leaders, and to any other voter if the node is drained, unfit or shutting down.
// Executor only.
#pragma once

#include <cstdint>
#include <vector>

#include "server/broker/service/member_context.h"
#include "server/metadata/leader_balance.h"

namespace flotilla::broker {

class LeadershipTransfers {
 public:
  explicit LeadershipTransfers(const MemberContext& context) : context_(context), balancer_(context.self, {}) {}

  // Transfers what other nodes should lead, and are ready to. `unfit`: this node's disk is slow or full.
  void Balance(bool unfit);
  // Transfers everything, for a shutdown. Each call tries other targets.
  void HandOver();
  // Groups with one voter do not count.
  bool leads_nothing() const;

 private:
  // The groups that this node leads and should not. Finding them visits every replica, so they are kept until an input changes.
  struct ToTransfer {
    uint64_t leaders_sequence = 0;
    LogIndex metadata_version;
    bool stays = false;
    std::vector<GroupId> groups;  // sorted
  };

  void FindLeadershipsToTransfer(bool stays);
  void ShowReluctance(bool reluctant);
  void LeaveMetadata();
  std::vector<ReplicaId> VotersNear(const raft::RaftCore& core) const;
  std::vector<ReplicaId> HeirsOf(const raft::RaftCore& core) const;

  const MemberContext context_;
  metadata::LeaderBalancer balancer_;
  ToTransfer to_transfer_;
  bool reluctant_ = false;
  raft::Tick leave_metadata_at_ = 0;
  size_t handed_over_ = 0;
};

}  // namespace flotilla::broker
