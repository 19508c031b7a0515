#include "tests/sim/broker/swarm.h"

#include <array>
#include <sstream>

#include "server/metadata/metadata_machine.h"
#include "tests/sim/draws.h"

namespace flotilla::sim::broker {
namespace {

raft::CoreOptions MakeCore(Random& random) {
  raft::CoreOptions core;
  core.election_ticks = static_cast<uint32_t>(random.Between(10, 20));
  core.heartbeat_ticks = static_cast<uint32_t>(random.Between(1, 3));
  core.append_bytes_max = OneOf<size_t>(random, {500, 16 * 1024, limits::kAppendBytesMax});
  core.append_entries_max = OneOf<size_t>(random, {1, 7, limits::kAppendEntriesMax});
  core.inflight_messages_max = OneOf<size_t>(random, {1, 5, limits::kInflightMessagesMax});
  core.inflight_bytes_max = core.append_bytes_max * random.Between(1, 4);
  core.tail_bytes_max = OneOf<size_t>(random, {0, 2000, limits::kTailBytesMax});
  return core;
}

WireConditions MakeWires(Random& random) {
  WireConditions wires;
  wires.loss = random.OneIn(2) ? 0 : random.OneIn(3) ? 0.1 : 0.02;
  wires.reset = random.OneIn(2) ? 0 : random.OneIn(3) ? 0.03 : 0.003;
  wires.straggler = random.OneIn(2) ? 0 : 0.02;
  wires.straggler_max = OneOf<Time>(random, {100 * kMillisecond, 3 * kSecond});
  wires.delay_min = static_cast<Time>(random.Between(50, 2000));
  wires.delay_spread = OneOf<Time>(random, {100, 2000, 30 * kMillisecond});
  return wires;
}

FaultRates MakeFaults(Random& random) {
  FaultRates faults;
  faults.cut = Sometimes(random, 2, kSecond, 15 * kSecond);
  faults.partition = Sometimes(random, 2, 2 * kSecond, 15 * kSecond);
  faults.slow_link = Sometimes(random, 3, 2 * kSecond, 15 * kSecond);
  faults.client_cut = Sometimes(random, 3, 2 * kSecond, 15 * kSecond);
  faults.kill = Sometimes(random, 3, 3 * kSecond, 20 * kSecond);
  faults.power_cut = Sometimes(random, 2, 3 * kSecond, 20 * kSecond);
  faults.crash_at_boundary = Sometimes(random, 2, 2 * kSecond, 15 * kSecond);
  faults.whole_cluster = Sometimes(random, 5, 10 * kSecond, 30 * kSecond);
  faults.orderly_stop = Sometimes(random, 3, 4 * kSecond, 20 * kSecond);
  faults.pause = Sometimes(random, 3, 2 * kSecond, 15 * kSecond);
  faults.clock_rate = Sometimes(random, 3, 3 * kSecond, 20 * kSecond);
  faults.clock_jump = Sometimes(random, 3, 3 * kSecond, 20 * kSecond);
  faults.disk_slow = Sometimes(random, 3, 2 * kSecond, 15 * kSecond);
  faults.disk_full = Sometimes(random, 4, 4 * kSecond, 20 * kSecond);
  faults.sync_failure = Sometimes(random, 4, 5 * kSecond, 25 * kSecond);
  faults.bit_flip = Sometimes(random, 6, 2 * kSecond, 15 * kSecond);
  faults.wipe = Sometimes(random, 6, 5 * kSecond, 25 * kSecond);
  return faults;
}

OperationRates MakeOperations(Random& random) {
  OperationRates operations;
  operations.produce = static_cast<Time>(random.Between(10, 300)) * kMillisecond;
  operations.create_topic = Sometimes(random, 2, 3 * kSecond, 15 * kSecond);
  operations.delete_topic = Sometimes(random, 3, 5 * kSecond, 25 * kSecond);
  operations.add_partitions = Sometimes(random, 3, 5 * kSecond, 25 * kSecond);
  operations.update_config = Sometimes(random, 3, 2 * kSecond, 10 * kSecond);
  operations.list_offsets = Sometimes(random, 2, 100 * kMillisecond, kSecond) / 2;
  operations.trim = Sometimes(random, 3, 2 * kSecond, 10 * kSecond);
  operations.transfer = Sometimes(random, 3, 2 * kSecond, 10 * kSecond);
  operations.look = Sometimes(random, 2, 500 * kMillisecond, 3 * kSecond);
  operations.fetch = static_cast<Time>(random.Between(10, 500)) * kMillisecond;
  return operations;
}

void MakeMoves(Random& random, Swarm* swarm) {
  swarm->moves = true;
  // Somewhere to go.
  if (swarm->machines == 3) swarm->machines += static_cast<uint32_t>(random.Between(1, 2));
  swarm->founders = random.OneIn(2) ? 3 : swarm->machines;
  OperationRates& operations = swarm->operations;
  operations.move = Sometimes(random, 1, kSecond, 6 * kSecond);
  operations.rebuild = Sometimes(random, 2, 3 * kSecond, 15 * kSecond);
  // That and a lost disk are two copies of three.
  if (swarm->faults.wipe != 0) operations.rebuild = 0;
  operations.cancel_move = Sometimes(random, 2, 2 * kSecond, 10 * kSecond);
  operations.drain = Sometimes(random, 2, 2 * kSecond, 10 * kSecond);
  operations.decommission = Sometimes(random, 2, 3 * kSecond, 15 * kSecond);
  operations.recommission = Sometimes(random, 3, 3 * kSecond, 15 * kSecond);
  operations.remove = Sometimes(random, 3, 2 * kSecond, 10 * kSecond);
  operations.balance = Sometimes(random, 2, 3 * kSecond, 15 * kSecond);
  operations.look_at_nodes = Sometimes(random, 3, 500 * kMillisecond, 3 * kSecond);
  operations.join = kSecond + static_cast<Time>(random.Below(8 * kSecond));
  operations.replace = Sometimes(random, 2, 2 * kSecond, 10 * kSecond);
}

// A healthy disk takes half of `slowest` on average, a sick one ten times as much.
void MakeDisks(Random& random, Swarm* swarm) {
  const Time slowest = swarm->sync_min + swarm->sync_spread;
  swarm->disk.slow_sync = std::chrono::microseconds(4 * slowest);
  swarm->disk.slow_for = std::chrono::seconds(random.Between(1, 3));
  swarm->disk.well_for = std::chrono::seconds(random.Between(1, 5));
  swarm->disk.reserve_bytes = swarm->store.reserve_bytes;
  if (random.OneIn(6)) swarm->sick_disks = random.OneIn(2) ? SickDisks::kOne : SickDisks::kAll;
}

void MakeUpgrades(Random& random, Swarm* swarm) {
  swarm->upgrades = true;
  swarm->operations.install = static_cast<Time>(random.Between(1, 6)) * kSecond;
  swarm->operations.roll_back = Sometimes(random, 2, 3 * kSecond, 15 * kSecond);
  swarm->operations.raise_level = static_cast<Time>(random.Between(500, 5000)) * kMillisecond;
}

// Nothing else may be lost then, and everything has copies.
void MakeDisaster(Random& random, Swarm* swarm) {
  swarm->lost_disks = random.OneIn(3) ? 3 : 2;
  swarm->machines = swarm->founders = 5;
  swarm->faults.wipe = 0;
  swarm->faults.bit_flip = 0;
  swarm->single_replicas = false;
  swarm->calm_birth = true;
  // A rebuild gives up a copy, too; and with fewer nodes in use the metadata has three voters, of which two may not go.
  OperationRates& operations = swarm->operations;
  operations.rebuild = operations.decommission = operations.recommission = operations.remove = operations.replace = 0;
}

// Cleaned again and again, in steps that many things can come between. Draws nothing, so that the rest of a run stays what it is.
void MakeCompaction(uint64_t seed, Swarm* swarm) {
  swarm->partition.compaction_bytes = seed % 3 == 0 ? 1 : seed % 3 == 1 ? 500 : 5000;
  swarm->partition.compaction_step_records = 1 + seed % 7;
  swarm->partition.compaction_pause_ms = seed % 5 == 0 ? 60'000 : 1000;
  swarm->partition.compacted_entry_bytes = 1 + seed % 11 * 100;
  swarm->partition.offset_map_offsets_max = 2 + seed % 13;
  if (seed % 4 != 0) swarm->partition.segment_bytes = 1 + seed % 17 * 200;
}

void MakeTables(uint64_t seed, Swarm* swarm) {
  swarm->group_workers = 0;
  swarm->compacted_topic_clients = static_cast<uint32_t>(1 + seed % 2);
  MakeCompaction(seed, swarm);
}

// Few other clients, so that a run stays short.
void MakeTransactions(Random& random, Swarm* swarm) {
  swarm->transaction_clients = static_cast<uint32_t>(random.Between(1, 2));
  swarm->lock_log.bytes = OneOf<size_t>(random, {500, 5000, swarm->lock_log.bytes});
  swarm->group_workers = swarm->partition_producers = swarm->topic_producers = swarm->subscribers = 0;
  swarm->plain_producers = swarm->fetchers = 1;
  MakeCompaction(swarm->seed, swarm);
}

void MakeCopies(Random& random, Swarm* swarm) {
  swarm->copiers = 2;
  swarm->compacted_copy = random.OneIn(2);
  swarm->group_workers = swarm->partition_producers = swarm->topic_producers = swarm->subscribers = 0;
  swarm->plain_producers = swarm->fetchers = 1;
  MakeCompaction(swarm->seed, swarm);
}

void MakeQueue(Random& random, Swarm* swarm) {
  swarm->queue_workers = static_cast<uint32_t>(random.Between(2, 6));
  swarm->queue_order_by_key = !random.OneIn(3);
  swarm->clock_jump_ms_max = 6000;  // a delayed job waits for a clock that is behind
  swarm->lock_log.bytes = OneOf<size_t>(random, {500, 5000, swarm->lock_log.bytes});
  swarm->group_workers = swarm->partition_producers = swarm->topic_producers = swarm->subscribers = 0;
  swarm->plain_producers = swarm->fetchers = 1;
}

// Clocks jump on one machine alone then (Nemesis): the majority is right.
void MakeRetention(Random& random, Swarm* swarm) {
  swarm->retention = static_cast<Time>(random.Between(3, 20)) * kSecond;
  if (swarm->lost_disks == 0) swarm->delete_grace = static_cast<Time>(random.Between(5, 60)) * kSecond;
  swarm->group_workers = 0;
}

// Mostly with a log that is cut again and again.
void MakePaths(Random& random, Swarm* swarm) {
  swarm->path_clients = static_cast<uint32_t>(random.Between(2, 4));
  swarm->lock_log.bytes = OneOf<size_t>(random, {500, 5000, swarm->lock_log.bytes});
}

// Long enough for several repairs, with few clients. Only the orchestrator destroys data.
void MakeSelfHealing(Random& random, Swarm* swarm) {
  swarm->self_healing = swarm->calm_birth = true;
  swarm->machines = static_cast<uint32_t>(random.Between(3, 5));
  swarm->founders = random.OneIn(2) ? 3 : swarm->machines;
  swarm->hurt_for *= 3;
  swarm->faults.wipe = swarm->faults.bit_flip = 0;
  swarm->single_replicas = false;
  swarm->disk.reserve_bytes = swarm->store.reserve_bytes;
  swarm->operations.produce *= 4;
  swarm->group_workers = swarm->topic_producers = swarm->subscribers = 0;
  swarm->partition_producers = swarm->plain_producers = swarm->fetchers = 1;
}

// Without the faults that delay a write for a second: the checks rely on a stored commit index.
void MakeVolumeFaults(Random& random, Swarm* swarm) {
  using enum VolumeFault;
  swarm->volume_fault = OneOf(random, {kOneRollback, kOneRollback, kTwoRollbacks, kTwoRollbacks, kTwoRollbacks, kTwoRollbacks, kEmpty,
                                       kEmpty, kForeign, kSwap, kLostSeeds});
  swarm->self_healing = !random.OneIn(3);
  swarm->calm_birth = true;
  swarm->machines = static_cast<uint32_t>(random.Between(swarm->volume_fault == kLostSeeds ? 4 : 3, 5));
  swarm->founders = swarm->volume_fault == kLostSeeds || random.OneIn(2) ? 3 : swarm->machines;
  swarm->disk.reserve_bytes = swarm->store.reserve_bytes;
  const FaultRates all = swarm->faults;
  swarm->faults = {.cut = all.cut,
                   .partition = all.partition,
                   .slow_link = all.slow_link,
                   .kill = all.kill,
                   .power_cut = all.power_cut,
                   .crash_at_boundary = all.crash_at_boundary,
                   .whole_cluster = all.whole_cluster,
                   .orderly_stop = all.orderly_stop};
  if (random.OneIn(3)) swarm->faults = {};
  swarm->operations.produce = OneOf<Time>(random, {100 * kMillisecond, 300 * kMillisecond, kSecond});
  swarm->operations.move = Sometimes(random, 2, 500 * kMillisecond, 3 * kSecond);
  swarm->topics_max = 3;
}

// Tiny objects, and a manifest that folds again and again.
Swarm MakeRacks(uint64_t seed) {
  constexpr std::array kWorkloads = {uint64_t{0},
                                     Swarm::kSeedsWithGroups,
                                     Swarm::kSeedsWithTables,
                                     Swarm::kSeedsWithRetention,
                                     Swarm::kSeedsWithPermissions,
                                     Swarm::kSeedsWithTransactions,
                                     Swarm::kSeedsWithCopies,
                                     Swarm::kSeedsWithTiering};
  Swarm swarm = MakeSwarm(kWorkloads.at(seed % kWorkloads.size()) + Random(seed).Below(10'000'000));
  swarm.seed = seed;
  swarm.racks = 3;  // with four or five machines, some fetches are forwarded within a rack
  return swarm;
}

Swarm MakeTiering(uint64_t seed) {
  constexpr std::array kWorkloads = {Swarm::kSeedsWithRetention, Swarm::kSeedsWithTransactions, Swarm::kSeedsWithCopies,
                                     Swarm::kSeedsWithQueues, Swarm::kSeedsWithGroups};
  Random random(seed);
  Swarm swarm;
  do {
    swarm = MakeSwarm(kWorkloads.at(seed % kWorkloads.size()) + random.Below(10'000'000));
  } while (swarm.upgrades || swarm.lost_disks != 0 || swarm.compacted_copy);
  swarm.seed = seed;
  swarm.tiering = true;
  swarm.tier = {.object_bytes = OneOf<size_t>(random, {300, 3000, 100'000}),
                .block_bytes = OneOf<size_t>(random, {1, 500}),
                .group_size = random.Between(2, 4),
                .cache_bytes = OneOf<size_t>(random, {100'000, 1'000'000}),
                .delete_delay = std::chrono::seconds(2),
                .marker_lease = std::chrono::seconds(6),
                .token_interval = std::chrono::seconds(15)};
  // A transaction copies what one fetch returns, which is at most one object.
  if (swarm.transaction_clients != 0) swarm.tier.object_bytes *= 10;
  // Uploading and evicting an object take a sync each, so a slow disk needs objects of several batches.
  if (swarm.sick_disks != SickDisks::kNone) swarm.tier.object_bytes += 10 * (swarm.value_bytes_max + 300);
  // A real object has 32 blocks. With a thousand, the footers on one reader's path would not fit into the cache together.
  swarm.tier.block_bytes = std::max(swarm.tier.block_bytes, swarm.tier.object_bytes / 64);
  swarm.bucket = {.fails = OneOf<uint64_t>(random, {0, 8, 50}),
                  .lies = OneOf<uint64_t>(random, {0, 10, 50}),
                  .stalls = OneOf<uint64_t>(random, {0, 10, 50}),
                  .outage = Sometimes(random, 2, 5 * kSecond, 20 * kSecond),
                  .damage = Sometimes(random, 2, kSecond, 10 * kSecond)};
  return swarm;
}

}  // namespace

Swarm MakeSwarm(uint64_t seed) {
  if (seed >= Swarm::kSeedsWithTiering && seed < Swarm::kSeedsWithTieringEnd) return MakeTiering(seed);
  if (seed >= Swarm::kSeedsWithRacks && seed < Swarm::kSeedsWithRacksEnd) return MakeRacks(seed);
  Random random(seed ^ 0xB20CE25EEDULL);
  Swarm swarm;
  swarm.seed = seed;
  if (seed >= Swarm::kSeedsWithGroups) swarm.group_workers = static_cast<uint32_t>(1 + seed % 4);
  if (seed >= Swarm::kSeedsWithTables && seed < Swarm::kSeedsWithRetention) MakeTables(seed, &swarm);
  swarm.machines = OneOf<uint32_t>(random, {3, 3, 3, 4, 5});
  swarm.hurt_for = static_cast<Time>(random.Between(15, 45)) * kSecond;
  swarm.core = MakeCore(random);
  swarm.partition.checkpoint_entries = OneOf<uint64_t>(random, {5, 50, partition::limits::kCheckpointEntries});
  if (seed % 2 == 0) swarm.partition.join_behind_entries = 1;
  swarm.metadata_snapshot_bytes = OneOf<size_t>(random, {1000, 10'000, metadata::kSnapshotAfterBytes});
  swarm.keep_entries_for_followers = OneOf<uint64_t>(random, {0, 10, 100'000});
  swarm.streams.heartbeat = std::chrono::seconds(random.Between(1, 10));
  swarm.store.tail_bytes = OneOf<size_t>(random, {0, 2000, limits::kTailBytesMax});
  swarm.wires = MakeWires(random);
  swarm.faults = MakeFaults(random);
  swarm.operations = MakeOperations(random);
  swarm.partition_producers = static_cast<uint32_t>(random.Between(0, 3));
  swarm.topic_producers = static_cast<uint32_t>(random.Between(0, 2));
  swarm.plain_producers = static_cast<uint32_t>(random.Between(swarm.partition_producers + swarm.topic_producers == 0 ? 1 : 0, 2));
  swarm.fetchers = static_cast<uint32_t>(random.Between(0, 2));
  swarm.subscribers = static_cast<uint32_t>(random.Between(swarm.fetchers == 0 ? 1 : 0, 2));
  swarm.watchers = static_cast<uint32_t>(random.Between(0, 2));
  swarm.topics_first = static_cast<uint32_t>(random.Between(1, 3));
  swarm.topics_max = swarm.topics_first + 4;
  // A lost disk takes what had no copy: such runs have copies of everything.
  const bool loses = swarm.faults.wipe != 0 || swarm.faults.bit_flip != 0;
  swarm.single_replicas = !loses && random.OneIn(2);
  swarm.calm_birth = loses || random.OneIn(2);
  swarm.two_inits = random.OneIn(4);
  swarm.sync_min = static_cast<Time>(random.Between(20, 500));
  swarm.sync_spread = OneOf<Time>(random, {100, 2 * kMillisecond, 30 * kMillisecond});
  swarm.down_max = OneOf<Time>(random, {500 * kMillisecond, 5 * kSecond, 12 * kSecond});
  swarm.value_bytes_max = OneOf<size_t>(random, {0, 100, 2000});
  swarm.founders = swarm.machines;
  if (seed >= Swarm::kSeedsWithSelfHealing && seed < Swarm::kSeedsWithSelfHealingEnd) {
    MakeSelfHealing(random, &swarm);
    return swarm;
  }
  if (seed >= Swarm::kSeedsWithVolumeFaults && seed < Swarm::kSeedsWithVolumeFaultsEnd) {
    MakeVolumeFaults(random, &swarm);
    return swarm;
  }
  if (seed >= Swarm::kSeedsWithHosts && seed < Swarm::kSeedsWithHostsEnd) {
    swarm.machines = swarm.founders = limits::kReplicasPerGroupMax;
    swarm.hosts = 8;
    swarm.calm_birth = true;
    swarm.two_inits = false;
    swarm.hurt_for = 15 * kSecond;
    swarm.faults = {.kill = 5 * kSecond, .power_cut = 4 * kSecond};
    return swarm;
  }
  if (random.OneIn(2)) MakeMoves(random, &swarm);
  MakeDisks(random, &swarm);
  if (random.OneIn(4)) MakeUpgrades(random, &swarm);
  const bool transactions = seed >= Swarm::kSeedsWithTransactions && seed < Swarm::kSeedsWithTransactionsEnd;
  const bool copies = seed >= Swarm::kSeedsWithCopies && seed < Swarm::kSeedsWithCopiesEnd;
  const bool queue = seed >= Swarm::kSeedsWithQueues && seed < Swarm::kSeedsWithQueuesEnd;
  if (!transactions && !copies && !queue && random.OneIn(swarm.moves ? 8 : 4)) MakeDisaster(random, &swarm);
  if (random.OneIn(3)) swarm.operations.look_often = OneOf<Time>(random, {100 * kMillisecond, kSecond});
  // Whatever has one copy for a while must not lose it.
  if (seed >= Swarm::kSeedsWithGroups && swarm.moves && !loses && swarm.lost_disks == 0) {
    swarm.operations.resize = static_cast<Time>(2 + seed % 5) * kSecond;
  }
  if (seed >= Swarm::kSeedsWithPaths && seed < Swarm::kSeedsWithPathsEnd) {
    MakePaths(random, &swarm);
    return swarm;
  }
  if (seed >= Swarm::kSeedsWithClassicGroups && seed < Swarm::kSeedsWithClassicGroupsEnd) {
    swarm.group_workers = 0;
    swarm.classic_members = static_cast<uint32_t>(random.Between(2, 5));
    swarm.lock_log.bytes = OneOf<size_t>(random, {500, 5000, swarm.lock_log.bytes});
    return swarm;
  }
  if (transactions) {
    MakeTransactions(random, &swarm);
    return swarm;
  }
  if (copies) {
    MakeCopies(random, &swarm);
    return swarm;
  }
  if (queue) {
    MakeQueue(random, &swarm);
    return swarm;
  }
  if (seed >= Swarm::kSeedsWithRetention) MakeRetention(random, &swarm);
  swarm.permissions = seed >= Swarm::kSeedsWithPermissions && swarm.lost_disks == 0 && !swarm.upgrades;
  return swarm;
}

std::string Swarm::Describe() const {
  constexpr std::array kVolumeFaults = {"", "one rollback", "two rollbacks", "empty volume", "foreign volume", "swap", "lost seeds"};
  std::ostringstream out;
  if (has_volume_fault()) out << kVolumeFaults.at(static_cast<size_t>(volume_fault)) << (self_healing ? ", self-healing; " : "; ");
  out << machines << " machines (" << founders << " founders" << (moves ? ", moves" : "") << (upgrades ? ", upgrades" : "")
      << (lost_disks != 0 ? ", " + std::to_string(lost_disks) + " disks lost at once" : "") << "), election " << core.election_ticks
      << " ticks, heartbeat " << core.heartbeat_ticks << ", loss " << wires.loss << ", reset " << wires.reset << ", producers "
      << partition_producers << " by partition, " << topic_producers << " by topic, " << plain_producers << " plain; " << fetchers
      << " fetchers, " << subscribers << " subscribers, " << watchers << " watchers; hurt for " << hurt_for / kSecond << " s"
      << (retention == 0 ? "" : "; records are kept for " + std::to_string(retention / kSecond) + " s")
      << (sick_disks == SickDisks::kNone  ? ""
          : sick_disks == SickDisks::kOne ? "; one disk stays sick"
                                          : "; all disks stay sick");
  return std::move(out).str();
}

}  // namespace flotilla::sim::broker
