// Decides when to probe a node, and whether it has failed. Pure; NodeMonitor runs it.
//
// A machine fails without closing its connections, so a node is probed while calls wait at it. It is a suspect when its probe is overdue,
// or when it reports that it is isolated. It has failed only once a witness, another node, has answered a probe that was sent after that.
// So a client that is paused, or that has lost its own network, leaves no node.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/cluster_view.h"
#include "storage/base/clock.h"

namespace flotilla::client {

class FailureDetector {
 public:
  static constexpr Duration kProbeInterval = std::chrono::milliseconds(400);
  // An overdue probe may be queued behind records on a slow link, so a second one takes a connection of its own.
  static constexpr Duration kProbeOverdue = std::chrono::milliseconds(300);
  // The default election timeout: the other nodes give up on a leader after as much silence.
  static constexpr Duration kSilenceMax = std::chrono::seconds(1);
  // For calls that may not be repeated, whose outcome then stays unknown.
  static constexpr Duration kLongSilence = std::chrono::seconds(5);

  struct ProbeResult {
    MonotonicTime sent_at;
    bool second = false;
    NodeState state = NodeState::kLive;  // kDown: the probe failed
  };
  // Of one node, since the last tick.
  struct Observation {
    bool in_view = true;  // it may be a witness
    bool waiting = false;
    bool heard = false;
    std::vector<ProbeResult> probes = {};
  };
  struct Decision {
    NodeState state = NodeState::kLive;
    bool probe = false;
    bool second_probe = false;
    bool abandon_repeatable = false;
    bool abandon_all = false;
  };

  // `probe_all`: also the nodes at which no call waits.
  std::map<std::string, Decision> Tick(MonotonicTime now, const std::map<std::string, Observation>& observations, bool probe_all);

 private:
  struct Node {
    NodeState state = NodeState::kLive;
    int waiting_ticks = 0;
    MonotonicTime probed_at;
    MonotonicTime second_probe_at;
    MonotonicTime answered_probe_at;            // when that probe was sent
    std::optional<MonotonicTime> silent_since;  // while a probe is in flight
    std::optional<MonotonicTime> isolated_since;
    bool abandoned_all = false;  // in this isolation; later calls are for partitions that have no other replica

    bool waits() const { return waiting_ticks > 1; }  // short calls cause no probes
    std::optional<MonotonicTime> SuspectSince(MonotonicTime now) const;
  };

  void OnProbe(Node& node, const ProbeResult& result, MonotonicTime now);
  Decision Judge(Node& node, MonotonicTime now) const;

  std::map<std::string, Node> nodes_;
};

}  // namespace flotilla::client
