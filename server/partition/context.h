// What the parts of one partition share. Owned by Partition; on the group's executor only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "raft/node/executor.h"
#include "raft/node/timer_wheel.h"
#include "server/partition/config.h"
#include "server/partition/group_handle.h"
#include "server/partition/partition_machine.h"
#include "server/tier/remote_log.h"
#include "storage/base/clock.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Learns of leaderships, posted: it may call the partition.
class LeadershipListener {
 public:
  virtual ~LeadershipListener() = default;
  virtual void OnPartitionLeadership(GroupId group, const raft::StateMachine::Leadership& leadership) = 0;
};

// What is known of the clocks by which records got their append times.
class ClockWitness {
 public:
  virtual ~ClockWitness() = default;
  // Append times up to this one may be wrong. The smallest number: none is in doubt.
  virtual int64_t DoubtfulUntilMs() const = 0;
};

// What an entry needs room on the disks for.
enum class Need : uint8_t {
  kRecords,
  kMaintenance,  // deletions of keys, cleaning, the cluster's own topics: these may use half of the reserve
};

// Asked before an entry is proposed. An entry that the disks refuse later has an unknown outcome, and blocks the trims behind it.
class DiskGate {
 public:
  virtual ~DiskGate() = default;
  // DISK_FULL: this node or a majority of the group has no room for that.
  virtual Status Admit(GroupId group, Need need) = 0;
  // What upkeep may still write, as far as this node knows the disks. Nothing: they are far from full.
  virtual std::optional<uint64_t> SpareBytes() const = 0;
};

class CompactionSlots;
class KeyReads;
class UnappliedKeys;

// What a partition is given. References outlive it.
struct Surroundings {
  GroupId group;
  raft::RaftHost& host;
  const storage::LogReader& log;
  raft::Executor& executor;         // the group's
  raft::BlockingExecutor& readers;  // for reads that go to the disk; may be the same
  const Clock& clock;               // for append times
  LeadershipListener* leadership = nullptr;
  const ClockWitness* witness = nullptr;        // null: all append times are believed
  CompactionSlots* compaction_slots = nullptr;  // of all partitions of a node; null: each cleans when it likes
  DiskGate* disks = nullptr;                    // null: only the store refuses
  raft::TimerWheel* timers = nullptr;           // of all partitions of a node; null: the owner calls Tick at every tick
  tier::RemoteLog* remote = nullptr;            // null: this node has no object store
  std::string store_folder = {};                // the partition's, in the object store
};

// Wraps a callback that does nothing once the owner of `alive` is gone.
template <typename Callback>
auto WhileAlive(const std::shared_ptr<bool>& alive, Callback callback) {
  return [alive = std::weak_ptr(alive), callback = std::move(callback)](auto&&... arguments) {
    if (!alive.expired()) callback(std::forward<decltype(arguments)>(arguments)...);
  };
}

// An evicted record that a reader could not get, because its object is missing or damaged.
struct DamagedRead {
  Offset offset;
  Status status;
};

struct Context {
  const Surroundings around;
  GroupHandle handle;
  const PartitionOptions options;
  PartitionConfig config;
  PartitionMachine& machine;
  raft::Tick now = 0;  // current while the partition has work in progress: see Partition::Activate
  KeyReads* key_reads = nullptr;
  UnappliedKeys* unapplied_keys = nullptr;
  std::optional<DamagedRead> damaged_read = {};

  // OK when this replica leads, and has applied all entries of earlier terms. Otherwise NOT_LEADER (leader_node_id, leader_epoch),
  // NO_LEADER, or, of the only replica, the machine's fault.
  Status CheckLeader() const;
  // OK when this replica may serve clients. As CheckLeader, and TOPIC_NOT_FOUND: the topic is deleted.
  Status MayServe() const;
  // OK when the newest record of every key is known. UNSUPPORTED: the topic does not keep keys. NOT_CAUGHT_UP (lag): not yet.
  Status KnowsKeys() const;
  // The topic began or ceased to keep keys, and the log does not say so yet.
  bool KeyChangeDue() const { return config.key_epoch > machine.key_mode().epoch; }
  // STORE_UNAVAILABLE: this node has no object store.
  Result<tier::PartitionObjects> Objects() const;
  Status MayWrite(Need need) const { return around.disks == nullptr ? Status() : around.disks->Admit(around.group, need); }
};

}  // namespace flotilla::partition
