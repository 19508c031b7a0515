#include "server/broker/coordinators/leadership_checks.h"

#include <utility>

namespace flotilla::broker {

void LeadershipChecks::Confirm(GroupId group, Term term, Then then) {
  const auto [rounds, idle] = rounds_.try_emplace(group);
  rounds->second.next.push_back({.term = term, .then = std::move(then)});
  if (idle) executor_.Post([this, group] { BeginRound(group); });
}

void LeadershipChecks::BeginRound(GroupId group) {
  Rounds& rounds = rounds_.at(group);
  rounds.present = std::exchange(rounds.next, {});
  if (const Status asked = host_.ReadIndex(group, group.value(), *this); !asked.ok()) OnRead(group.value(), asked, {});
}

// Called from inside the Raft group, so the rest is posted.
void LeadershipChecks::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  executor_.Post([this, token, confirmed = status.ok()] { EndRound(GroupId{token}, confirmed); });
}

void LeadershipChecks::EndRound(GroupId group, bool confirmed) {
  // A ReadIndex also completes if another node has become the leader.
  const std::optional<Term> term = confirmed ? TermLed(replicas_, group) : std::nullopt;
  const Status lost(Reason::kNoLeader, "this node lost the leadership while confirming it; retry shortly");
  for (const Waiter& waiter : std::exchange(rounds_.at(group).present, {})) waiter.then(term == waiter.term ? Status() : lost);
  if (!rounds_.at(group).next.empty()) return BeginRound(group);
  rounds_.erase(group);
}

}  // namespace flotilla::broker
