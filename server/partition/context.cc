#include "server/partition/context.h"

#include <string>

#include "server/errors/refusal.h"

namespace flotilla::partition {

Status GroupHandle::Stopped(const Status& why) const {
  if (alone()) return why;
  return Status(Reason::kNoLeader,
                "the replica on this node has stopped, and another one replaces it; try again shortly: " + std::string(why.message()));
}

Status Context::CheckLeader() const {
  if (!machine.fault().ok()) return handle.Stopped(machine.fault());
  const raft::StateMachine::Leadership& leadership = machine.leadership();
  if (leadership.role == raft::Role::kLeader && leadership.surely) return {};
  if (leadership.role == raft::Role::kLeader) {
    return Status(Reason::kNoLeader, "this replica was just elected and is finding out what is committed; try again shortly");
  }
  if (!leadership.leader.valid()) {
    return Status(Reason::kNoLeader, "the partition has no leader at the moment; try again shortly");
  }
  return Status(Reason::kNotLeader,
                "node " + std::to_string(leadership.leader.node.value()) + " leads the partition; send the request there")
      .With("leader_node_id", leadership.leader.node.value())
      .With("leader_epoch", leadership.term.value());
}

Status Context::MayServe() const {
  FLOTILLA_RETURN_IF_ERROR(CheckLeader());
  if (!config.shelved) return {};
  return Refuse(Refusal::kTopicNotFound, "the topic was deleted; it cannot be read or written until it is undeleted");
}

Result<tier::PartitionObjects> Context::Objects() const {
  if (around.remote != nullptr) return tier::PartitionObjects(around.remote->store(), around.store_folder);
  return Status(Reason::kStoreUnavailable,
                "these records are in tiered storage, and the partition's leader has no store; set tier.location");
}

Status Context::KnowsKeys() const {
  const KeyMode& mode = machine.key_mode();
  if (mode.on()) return {};
  if (mode.off() && !(KeyChangeDue() && config.keeps_keys)) {
    return Refuse(Refusal::kUnsupported, "the topic is not compacted; reading by key and conditions on a key need cleanup compact");
  }
  const uint64_t left = mode.indexing() ? mode.end - mode.next : machine.high_watermark() - machine.log_start();
  return Status(Reason::kNotCaughtUp, "compaction was just enabled for the topic, and " + std::to_string(left) +
                                          " records of this partition are not indexed yet; try again shortly")
      .With("lag", left);
}

}  // namespace flotilla::partition
