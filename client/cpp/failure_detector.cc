#include "client/cpp/failure_detector.h"

#include <algorithm>
#include <utility>

namespace flotilla::client {

std::optional<MonotonicTime> FailureDetector::Node::SuspectSince(MonotonicTime now) const {
  if (silent_since && now >= *silent_since + kProbeOverdue) return *silent_since + kProbeOverdue;
  return isolated_since;
}

std::map<std::string, FailureDetector::Decision> FailureDetector::Tick(MonotonicTime now,
                                                                       const std::map<std::string, Observation>& observations,
                                                                       bool probe_all) {
  std::erase_if(nodes_, [&](const auto& row) { return !observations.contains(row.first); });
  bool in_use = false;
  std::optional<MonotonicTime> suspicion;  // the latest one that needs a witness
  for (const auto& [address, observation] : observations) {
    Node& node = nodes_[address];
    for (const ProbeResult& result : observation.probes) OnProbe(node, result, now);
    if (observation.heard && node.silent_since) node.silent_since = now;
    node.waiting_ticks = observation.waiting ? std::min(node.waiting_ticks + 1, 2) : 0;
    in_use = in_use || observation.waiting || observation.heard;
    if (node.waits() || probe_all) suspicion = std::max(suspicion, node.SuspectSince(now));
  }
  std::map<std::string, Decision> decisions;
  for (auto& [address, node] : nodes_) {
    Decision& decision = decisions[address] = Judge(node, now);
    const bool may_recover = in_use && node.state != NodeState::kLive;
    const bool wanted = node.waits() || (observations.at(address).in_view && (probe_all || suspicion || may_recover));
    decision.probe = wanted && !node.silent_since && (now >= node.probed_at + kProbeInterval || node.probed_at < suspicion);
    if (decision.probe) node.silent_since = node.probed_at = now;
    const MonotonicTime overdue_at = node.silent_since.value_or(now) + kProbeOverdue;
    decision.second_probe = now >= overdue_at && node.second_probe_at < overdue_at;
    if (decision.second_probe) node.second_probe_at = now;
  }
  return decisions;
}

void FailureDetector::OnProbe(Node& node, const ProbeResult& result, MonotonicTime now) {
  if (result.second && result.state == NodeState::kDown) return;  // the first one decides
  node.silent_since = result.second && node.silent_since ? std::optional(now) : std::nullopt;
  node.isolated_since = result.state == NodeState::kIsolated ? std::optional(node.isolated_since.value_or(now)) : std::nullopt;
  node.abandoned_all = node.abandoned_all && node.isolated_since;
  if (result.state == NodeState::kDown) {
    node.state = NodeState::kDown;
    return;
  }
  node.answered_probe_at = std::max(node.answered_probe_at, result.sent_at);
  if (node.state == NodeState::kLive || node.state == result.state) return;
  node.state = NodeState::kLive;
  // Calls may have gone to an isolated node for lack of a better one, so it is judged again.
  for (auto& [address, other] : nodes_) {
    if (other.state == NodeState::kIsolated) other.state = NodeState::kLive;
  }
}

FailureDetector::Decision FailureDetector::Judge(Node& node, MonotonicTime now) const {
  const Duration silence = now - node.silent_since.value_or(now);
  const bool silent = silence >= kSilenceMax;
  const std::optional<MonotonicTime> since = silent ? node.SuspectSince(now) : node.isolated_since;
  const bool witnessed = since && std::any_of(nodes_.begin(), nodes_.end(), [&](const auto& row) {
                           const Node& other = row.second;
                           const bool better = other.state != NodeState::kDown && (silent || !other.isolated_since);
                           return &other != &node && better && other.answered_probe_at >= *since;
                         });
  const bool fails = witnessed && (silent || node.state == NodeState::kLive);
  if (fails) node.state = silent ? NodeState::kDown : NodeState::kIsolated;
  if (silence >= kLongSilence) node.state = NodeState::kDown;
  // A node reports its isolation only after an election timeout.
  const bool long_isolated = witnessed && !silent && now - *since >= kLongSilence - kSilenceMax && !std::exchange(node.abandoned_all, true);
  return {.state = node.state,
          .abandon_repeatable = fails || long_isolated,
          .abandon_all = (fails && silence >= kLongSilence) || long_isolated};
}

}  // namespace flotilla::client
