// Whether a follower is in sync, and so may serve fetches. On the group's executor only.
//
// A follower cannot see its own lag, so it asks the leader for a read index while it has readers. It is in sync if it applies that index
// in time. The request also makes the leader send it each commit at once (CoreOptions::follower_reads_ticks).
#pragma once

#include <optional>

#include "raft/node/raft_host.h"
#include "server/partition/context.h"

namespace flotilla::partition {

class FollowerSync final : private raft::ReadSink {
 public:
  // `context` outlives this.
  explicit FollowerSync(Context& context) : context_(context) {}

  // Asks for a read index if one is due. NOT_CAUGHT_UP: the replica is no voter, has no leader, or did not apply the last one in time.
  Status Check();
  // False: the last proof is too old, or there is none yet. A fetch then needs a read index of its own.
  bool recently_synced() const;
  // When Check may have something new to say.
  raft::Tick NextTick() const;

 private:
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;

  Context& context_;
  std::optional<raft::Tick> asked_at_;   // of the read index in flight
  std::optional<raft::Tick> synced_at_;  // all that was committed then is applied
  bool lags_ = false;
};

}  // namespace flotilla::partition
