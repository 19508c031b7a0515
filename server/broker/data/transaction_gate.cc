#include "server/broker/data/transaction_gate.h"

#include <algorithm>
#include <utility>

namespace flotilla::broker {
namespace {

Status MustEnlistAgain() {
  return Status(Reason::kNoLeader, "the partition leader must enlist in the transaction again; nothing was appended, retry shortly");
}

}  // namespace

void TransactionGate::Admit(GroupId group, TransactionId id, const Sender& sender, Proceed proceed) {
  Waiting append{.id = id, .sender = sender, .proceed = std::move(proceed)};
  if (MustQueue(group, sender)) return gates_.at(group).waiting.push_back(std::move(append));
  if (NeedsEnlistment(group, id)) return EnlistAndWait(group, std::move(append));
  append.proceed({});
}

bool TransactionGate::MustQueue(GroupId group, const Sender& sender) const {
  const auto gate = gates_.find(group);
  if (gate == gates_.end() || sender == Sender{}) return false;
  // The sender's last append is most likely near the back.
  const std::list<Waiting>& waiting = gate->second.waiting;
  return std::any_of(waiting.rbegin(), waiting.rend(), [&sender](const Waiting& other) { return other.sender == sender; });
}

bool TransactionGate::NeedsEnlistment(GroupId group, TransactionId id) const {
  return id != TransactionId{} && !partitions_.IsTransactionOpen(group, id);
}

void TransactionGate::EnlistAndWait(GroupId group, Waiting append) {
  const std::optional<Term> term = partitions_.LeaderTerm(group);
  if (!term) return append.proceed(MustEnlistAgain());
  const TransactionId id = append.id;
  Gate& gate = gates_[group];
  gate.waiting.push_back(std::move(append));
  if (gate.enlistments.contains(id)) return;
  const uint64_t number = next_number_++;
  gate.enlistments.emplace(id, Enlistment{.number = number, .term = *term});
  partitions_.Enlist(group, id, [this, group, id, number](const Status& response) { OnResponse(group, id, number, response); });
}

void TransactionGate::OnMarker(GroupId group, TransactionId id) {
  const auto gate = gates_.find(group);
  if (gate == gates_.end()) return;
  const auto enlistment = gate->second.enlistments.find(id);
  if (enlistment != gate->second.enlistments.end()) enlistment->second.overtaken = true;
}

void TransactionGate::OnResponse(GroupId group, TransactionId id, uint64_t number, const Status& response) {
  const auto found = gates_.find(group);
  if (found == gates_.end()) return;
  Gate& gate = found->second;
  const auto enlistment = gate.enlistments.find(id);
  if (enlistment == gate.enlistments.end() || enlistment->second.number != number) return;
  const bool stale = enlistment->second.overtaken || partitions_.LeaderTerm(group) != enlistment->second.term;
  const Status verdict = response.ok() && stale ? MustEnlistAgain() : response;
  gate.enlistments.erase(enlistment);

  // The verdict holds only now. An append of this transaction that has to wait for another one enlists anew when its turn comes.
  for (Waiting& append : std::exchange(gate.waiting, {})) {
    if (append.id == id && !MustQueue(group, append.sender)) {
      append.proceed(verdict);
    } else {
      Admit(group, append.id, append.sender, std::move(append.proceed));
    }
  }
  if (gate.enlistments.empty()) gates_.erase(found);
}

}  // namespace flotilla::broker
