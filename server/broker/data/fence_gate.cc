#include "server/broker/data/fence_gate.h"

#include <algorithm>

#include "server/coordinator/locks/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {

FenceGate::Gate& FenceGate::GateOf(GroupId group) {
  Gate& gate = gates_[group];
  const std::optional<Term> term = term_of_(group);
  if (std::exchange(gate.term, term) != term) gate.highest.clear();
  return gate;
}

void FenceGate::Admit(GroupId group, const std::optional<Fence>& fence, const Sender& sender, std::function<void(Check)> go) {
  Gate& gate = GateOf(group);
  const auto known = fence ? gate.highest.find(fence->name) : gate.highest.end();
  const bool is_new = fence && (known == gate.highest.end() || known->second.token < fence->token);
  const auto same_sender = [&sender](const Waiting& other) { return other.sender == sender; };
  Waiting append{.fence = fence, .sender = sender, .go = std::move(go), .verdict = is_new ? std::nullopt : std::optional(Status())};
  if (!is_new && (sender == Sender{} || std::none_of(gate.waiting.begin(), gate.waiting.end(), same_sender))) return Pass(group, append);
  gate.waiting.push_back(std::move(append));
  ++waiting_;
  if (!is_new || !gate.asked.insert(*fence).second) return;
  ask_(*fence, [this, group, term = gate.term, asked = *fence](const Status& verdict) { OnResponse(group, term, asked, verdict); });
}

void FenceGate::OnResponse(GroupId group, std::optional<Term> term, const Fence& fence, const Status& verdict) {
  Gate& gate = GateOf(group);
  if (verdict.ok() && term && term == gate.term) Learn(gate, fence);
  gate.asked.erase(fence);
  std::list<Waiting> passing;
  std::set<Sender> held_up;
  for (auto at = gate.waiting.begin(); at != gate.waiting.end();) {
    const auto append = at++;
    if (!append->verdict && append->fence == fence) append->verdict = verdict;
    if (append->verdict && !held_up.contains(append->sender)) {
      passing.splice(passing.end(), gate.waiting, append);
    } else if (append->sender != Sender{}) {
      held_up.insert(append->sender);
    }
  }
  waiting_ -= passing.size();
  for (const Waiting& append : passing) Pass(group, append);
}

void FenceGate::Learn(Gate& gate, const Fence& fence) {
  Highest& highest = gate.highest[fence.name];
  highest = {.token = std::max(highest.token, fence.token), .used_at = ++uses_};
  if (gate.highest.size() <= locks::limits::kFencesMax) return;
  auto oldest = gate.highest.end();
  for (auto at = gate.highest.begin(); at != gate.highest.end(); ++at) {
    if (oldest != gate.highest.end() && oldest->second.used_at < at->second.used_at) continue;
    // Do not evict a lock with a check in flight: a late response for a smaller token must still find the larger one.
    const auto asked = gate.asked.lower_bound({.name = at->first, .token = 0});
    if (asked == gate.asked.end() || asked->name != at->first) oldest = at;
  }
  if (oldest != gate.highest.end()) gate.highest.erase(oldest);
}

void FenceGate::Pass(GroupId group, const Waiting& append) {
  if (!append.fence) return append.go({});
  append.go([this, group, fence = *append.fence, verdict = *append.verdict] { return verdict.ok() ? CheckToken(group, fence) : verdict; });
}

Status FenceGate::CheckToken(GroupId group, const Fence& fence) {
  Gate& gate = GateOf(group);
  const auto known = gate.highest.find(fence.name);
  if (known == gate.highest.end() || known->second.token < fence.token) {
    return Status(Reason::kNoLeader, "the partition leader must verify the fencing token again; try again shortly");
  }
  known->second.used_at = ++uses_;
  if (known->second.token == fence.token) return {};
  return Refuse(Refusal::kLockFenced, "lock " + Quoted(fence.name) + " has a later holder than that of token " +
                                          std::to_string(fence.token) + "; nothing was written: stop, or take the lock again")
      .With("name", fence.name)
      .With("token", std::to_string(fence.token));
}

void FenceGate::Forget(GroupId group) {
  const auto found = gates_.find(group);
  if (found != gates_.end() && found->second.asked.empty()) gates_.erase(found);
}

}  // namespace flotilla::broker
