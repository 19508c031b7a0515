// Confirms that this node still leads a partition. A paused or partitioned leader may have been deposed without knowing it. Each partition
// has at most one ReadIndex round in flight, which serves all callers that asked before it started. Executor only.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "raft/node/raft_host.h"
#include "server/broker/data/dispatcher.h"

namespace flotilla::broker {

class LeadershipChecks final : private raft::ReadSink {
 public:
  using Then = std::function<void(const Status&)>;

  // References outlive this.
  LeadershipChecks(raft::Executor& executor, raft::RaftHost& host, Replicas& replicas)
      : executor_(executor), host_(host), replicas_(replicas) {}

  // Calls `then` in a later task: with OK if this node led in `term` at some moment after this call, else with NO_LEADER.
  void Confirm(GroupId group, Term term, Then then);

 private:
  struct Waiter {
    Term term;
    Then then;
  };
  struct Rounds {
    std::vector<Waiter> present;
    std::vector<Waiter> next;
  };

  void BeginRound(GroupId group);
  void EndRound(GroupId group, bool confirmed);
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;

  raft::Executor& executor_;
  raft::RaftHost& host_;
  Replicas& replicas_;
  std::map<GroupId, Rounds> rounds_;
};

}  // namespace flotilla::broker
