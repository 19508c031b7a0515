// Serves `stale_ok` reads from this node's own replica of a coordinator's log. A copy of the store is built on demand from the committed
// local log. Each read brings it up to date. No other node is needed. Executor only.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "server/broker/service/member_context.h"
#include "server/coordinator/locks/store.h"

namespace flotilla::broker {

class LocalCopies {
 public:
  // Null: this node has no replica, or its replica lacks rows.
  using Then = std::function<void(const locks::Store*)>;

  LocalCopies(const MemberContext& member, const storage::LogReader& log, raft::Executor& readers)
      : member_(member), log_(log), readers_(readers) {}

  // Calls `then` once, perhaps at once.
  void WithCopy(GroupId group, Then then);
  void Tick();

 private:
  struct Copy {
    locks::Store store{coordinator::Slack{}};
    LogIndex next;  // 0: the start of the log
    LogIndex goal;
    raft::Tick drop_at = 0;
    std::vector<Then> waiting;  // not empty while a log read is in flight
  };

  void ReadOn(GroupId group);
  void ReadOnReader(GroupId group, LogIndex next, LogIndex goal);
  void OnRead(GroupId group, const Result<std::vector<storage::Entry>>& entries);

  const MemberContext member_;
  const storage::LogReader& log_;
  raft::Executor& readers_;
  std::map<GroupId, Copy> copies_;
};

}  // namespace flotilla::broker
