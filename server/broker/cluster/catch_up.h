// Whether this node has caught up once since its start. Once true it stays true, so the failure of another node never changes it.
//
// A rolling restart may stop the next node when this one has caught up. That needs:
//   - current metadata;
//   - each of its voting replicas to have applied what its leader had committed a moment ago (ReadIndex);
//   - after a disk was wiped, the replicas and the metadata vote of its former self to be replaced.
//
// What waiting cannot mend is left out: a partition without a leader, a damaged replica, and a majority that was on wiped disks.
// Executor only.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class CatchUp final : private raft::ReadSink {
 public:
  explicit CatchUp(const MemberContext& member) : member_(member) {}

  void Tick();
  // For people. Empty: the node has caught up.
  const std::string& obstacle() const { return obstacle_; }

 private:
  struct Read {
    std::optional<raft::Tick> asked_at = {};  // absent: none is in flight
    bool done = false;
  };

  std::string CheckPredecessors() const;
  bool IsRecoverable(const metadata::Partition& partition) const;
  std::string CheckReplicas();
  // Starts a read if one is due.
  bool OthersHaveMajority(GroupId group) const;
  bool HasCaughtUp(GroupId group);
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;

  const MemberContext member_;
  std::string obstacle_ = "waiting for the metadata";
  std::optional<raft::Tick> confirmed_at_;
  std::map<GroupId, Read> reads_;
};

}  // namespace flotilla::broker
