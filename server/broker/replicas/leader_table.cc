#include "server/broker/replicas/leader_table.h"

#include <string>

#include "server/errors/refusal.h"

namespace flotilla::broker {

bool IsStranger(const Status& answer) {
  const Refusal refusal = RefusalOf(answer);
  return refusal == Refusal::kNodeMismatch || refusal == Refusal::kNotInitialized || refusal == Refusal::kClusterMismatch;
}

Status AsOfLeader(NodeId asked, const Status& answer) {
  if (!IsStranger(answer)) return answer;
  return Status(Reason::kNoLeader, "node " + std::to_string(asked.value()) +
                                       ", which led, is not there any more: another one answers at its address; nothing was done");
}

void LeaderTable::Learn(GroupId group, const Leader& leader) {
  const Leader known = Of(group);
  if (leader.epoch < known.epoch) return;
  if (leader.epoch == known.epoch && (known.node.value() != 0 || leader.node.value() == 0)) return;
  Set(group, leader);
}

void LeaderTable::Lost(GroupId group, Term epoch) {
  const Leader known = Of(group);
  if (known.epoch == epoch && known.node.value() != 0) Set(group, {.node = {}, .epoch = epoch});
}

void LeaderTable::Forget(GroupId group) {
  const auto found = leaders_.find(group);
  if (found == leaders_.end()) return;
  by_sequence_.erase(found->second.sequence);
  leaders_.erase(found);
}

Leader LeaderTable::Of(GroupId group) const {
  const auto found = leaders_.find(group);
  return found == leaders_.end() ? Leader{} : found->second.leader;
}

bool LeaderTable::IsDeposed(GroupId group, const Leader& leader) const {
  const Leader known = Of(group);
  return known.node.value() != 0 && known.node != leader.node && leader.epoch < known.epoch;
}

void LeaderTable::Set(GroupId group, const Leader& leader) {
  Known& known = leaders_[group];
  by_sequence_.erase(known.sequence);
  known = {.leader = leader, .sequence = ++sequence_};
  by_sequence_.emplace(known.sequence, group);
  for (LeaderListener* listener : listeners_) listener->OnLeader(group, leader);
}

}  // namespace flotilla::broker
