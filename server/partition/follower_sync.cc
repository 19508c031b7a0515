#include "server/partition/follower_sync.h"

namespace flotilla::partition {
namespace {

// One second each, in ticks of 50 ms. A follower that falls behind delays its readers by at most their sum.
constexpr raft::Tick kSyncIntervalTicks = 20;
constexpr raft::Tick kSyncTimeoutTicks = 20;

Status NotInSync() { return Status(Reason::kNotCaughtUp, "this replica is not in sync with its leader"); }

}  // namespace

Status FollowerSync::Check() {
  const PartitionMachine& machine = context_.machine;
  // During a replay the log start offset and the compaction state are ahead of the high watermark.
  if (!context_.handle.is_voter() || !machine.fault().ok() || machine.replaying() || context_.config.shelved) return NotInSync();
  if (asked_at_) {
    lags_ |= context_.now >= *asked_at_ + kSyncTimeoutTicks;
  } else if (lags_ || !synced_at_ || context_.now >= *synced_at_ + kSyncIntervalTicks) {
    if (!context_.handle.ReadIndex(0, *this).ok()) return NotInSync();
    asked_at_ = context_.now;
  }
  return lags_ ? NotInSync() : Status();
}

bool FollowerSync::recently_synced() const { return synced_at_ && context_.now < *synced_at_ + kSyncIntervalTicks + kSyncTimeoutTicks; }

raft::Tick FollowerSync::NextTick() const { return asked_at_ || !synced_at_ ? context_.now + 1 : *synced_at_ + kSyncIntervalTicks; }

void FollowerSync::OnRead(uint64_t /*token*/, const Status& status, LogIndex /*index*/) {
  // A quick refusal, as in an election, says nothing about the lag.
  lags_ = context_.around.host.now() >= *asked_at_ + kSyncTimeoutTicks || (lags_ && !status.ok());
  if (status.ok()) synced_at_ = asked_at_;
  asked_at_.reset();
}

}  // namespace flotilla::partition
