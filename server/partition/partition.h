// One partition of a topic on one node: a replica of its Raft group, and, while that leads, what clients
// produce to and fetch from.
//
//   Partition partition({.group = group, .host = host, .log = store, ..., .timers = &timers}, options, config);
//   host.OpenGroup(group, partition.machine());
//   partition.Tick(host.now());                  // starts its timer
//   Partition::TickDue(timers, host.now());      // every tick, after host.Tick()
//   partition.Produce({.batch = *std::move(prepared), .acks = Acks::kQuorum}, token, sink);
//   partition.Fetch({.start = Offset{7}, .min_bytes = 1, .deadline = now + 10}, token, sink);
//   ...
//   host.CloseGroup(group); then the partition may die
//
// Everything on the group's executor. Batches are checked before, by PrepareBatch, on whatever thread
// received them. There is no thread, no clock and no chance in here but what the constructor was given.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "server/partition/compaction/compactor.h"
#include "server/partition/context.h"
#include "server/partition/fetch.h"
#include "server/partition/keys/key_indexer.h"
#include "server/partition/keys/key_maintenance.h"
#include "server/partition/keys/key_reads.h"
#include "server/partition/partition_machine.h"
#include "server/partition/produce.h"
#include "server/partition/retention/retention.h"
#include "server/partition/tiering/tiering.h"

namespace flotilla::partition {

class TrimSink {
 public:
  virtual ~TrimSink() = default;
  // OK: records before `log_start_offset` are gone, on a majority for good. Refusals and outcomes as those of
  // a produce call; trimming twice does no harm.
  virtual void OnTrimmed(uint64_t token, const Status& status, Offset log_start_offset) = 0;
};

struct PartitionStatus {
  raft::StateMachine::Leadership leadership;
  Offset log_start_offset;
  Offset high_watermark;
  LogIndex applied;
  LogIndex anchor;  // up to here the log may be cut
  uint64_t producers = 0;
  uint64_t checkpoints = 0;
  Offset compaction_point;         // of a partition with keys: before it only the newest records are left
  uint64_t uncompacted_bytes = 0;  // of records that no cleaning is about yet
  uint64_t compacted_bytes = 0;    // of what cleanings have kept
  bool compacting = false;         // one has begun and not ended
  size_t segments = 0;             // of kept records
  ProduceCounters produce;
  FetchCounters fetch;
  Status fault;
};

class Partition final : private raft::Timer, private PartitionMachine::Observer, private raft::ProposalSink, private raft::ReadSink {
 public:
  // A partition is ticked at every tick only while it has work in progress. An idle one is ticked this often if its retention is short.
  static constexpr raft::Tick kIdleTicks = 10;

  Partition(const Surroundings& surroundings, const PartitionOptions& options, const PartitionConfig& config);
  // The group is closed. Whoever still waits is answered: produce calls with OUTCOME_UNKNOWN, fetches with
  // CANCELLED.
  ~Partition() override;
  Partition(const Partition&) = delete;
  Partition& operator=(const Partition&) = delete;

  raft::StateMachine& machine() { return machine_; }
  // The topic's config changed.
  void Configure(const PartitionConfig& config);
  const PartitionConfig& config() const { return context_.config; }

  // --- calls; see produce.h and fetch.h
  // A call with a condition on a key is taken when it is known where the newest record of the key stands: calls behind it may overtake it.
  Status Produce(ProduceCall call, uint64_t token, ProduceSink& sink);
  Result<uint64_t> Fetch(const FetchCall& call, uint64_t token, FetchSink& sink) {
    Activate();
    return fetch_.Fetch(call, token, sink);
  }
  Result<uint64_t> Locate(const StartPosition& start, uint64_t token, FetchSink& sink) {
    return Locate(start, IsolationLevel::kReadCommitted, token, sink);
  }
  Result<uint64_t> Locate(const StartPosition& start, IsolationLevel isolation, uint64_t token, FetchSink& sink) {
    Activate();
    return fetch_.Locate(start, isolation, token, sink);
  }
  void CancelFetch(uint64_t ticket) { fetch_.Cancel(ticket); }
  // See key_reads.h.
  void Lookup(KeyLookup call, uint64_t token, KeySink& sink) {
    Activate();
    key_reads_.Lookup(std::move(call), token, sink);
  }
  void Scan(KeyScan call, uint64_t token, KeySink& sink) {
    Activate();
    key_reads_.Scan(std::move(call), token, sink);
  }
  // Records before `log_start` go, replicated; at once for readers, and from the disk soon after.
  // OFFSET_OUT_OF_RANGE above the high watermark. At or before the present start: nothing to do, OK.
  // NOT_CAUGHT_UP above the last stable offset: nothing is trimmed.
  void Trim(Offset log_start, uint64_t token, TrimSink& sink);
  void Forget(ProduceSink& sink);
  void Forget(FetchSink& sink) { fetch_.Forget(sink); }
  void Forget(TrimSink& sink);
  void Forget(KeySink& sink) { key_reads_.Forget(sink); }

  // --- transactions
  // Whether this replica leads, and its log has a batch of the transaction and no marker after that batch. Proposals count, so a proposed
  // marker ends the transaction at once. If not, the next batch needs an enlistment.
  bool IsTransactionOpen(TransactionId id) const { return produce_.IsTransactionOpen(id); }
  // Appends one control entry with 1 to limits::kMarkersPerEntryMax markers, even if none of their transactions is open: a deposed leader
  // cannot know that. Responds as Produce with Acks::kQuorum, without an offset. Works in a deleted topic that can be undeleted, and uses
  // the disk's reserve. Safe to repeat. INVALID_ARGUMENT, OVERLOADED: the sink is not called.
  Status WriteMarkers(const std::vector<TransactionMarker>& markers, raft::Tick deadline, uint64_t token, ProduceSink& sink) {
    Activate();
    return produce_.WriteMarkers(markers, deadline, token, sink);
  }
  // Of applied entries.
  const TransactionIndex& transactions() const { return machine_.transactions(); }
  Offset last_stable_offset() const { return machine_.last_stable_offset(); }
  // Sorted by producer id.
  std::vector<ActiveProducer> ActiveProducers() const { return machine_.producers().Active(); }

  // --- time and the disk
  // Also sets the partition's timer to the next tick that it needs.
  void Tick(raft::Tick now);
  // Ticks the partitions whose timers are due. `timers` holds only partitions.
  static void TickDue(raft::TimerWheel& timers, raft::Tick now);
  // No tick follows, until Tick is called again.
  void StopTimer() { Unlink(); }
  // raft::kNever: the timer is stopped.
  raft::Tick next_tick() const { return due(); }
  // The disk is about to be full: what the topic's settings let go goes at once.
  void HurryRetention() {
    Activate();
    retention_.Hurry();
    compactor_.Hurry();
  }
  // See Tiering::EvictBefore.
  bool EvictBefore(Offset end) {
    Activate();
    return tiering_.EvictBefore(end);
  }

  // --- views
  Offset log_start() const { return machine_.log_start(); }
  Offset local_start() const { return machine_.local_start(); }
  // Where the log on the disk begins. It follows local_start().
  Offset stored_start() const { return context_.handle.start_offset(); }
  const tier::Manifest& manifest() const { return machine_.manifest(); }
  const Tiering& tiering() const { return tiering_; }
  Offset high_watermark() const { return machine_.high_watermark(); }
  // The log start offset and the manifest are ahead of the applied entries.
  bool replaying() const { return machine_.replaying(); }
  uint64_t waiting_appends() const { return produce_.counters().waiting; }
  uint64_t waiting_fetches() const { return fetch_.counters().waiting; }
  // Payload bytes applied since this object was made.
  uint64_t applied_bytes() const { return machine_.applied_bytes(); }
  // OK, or why this replica answers nobody: see Context::MayServe.
  Status MayServe() const { return context_.MayServe(); }
  PartitionStatus status() const;
  // What is old here, and what goes next.
  const Retention& retention() const { return retention_; }
  // Null: the partition does not keep keys.
  const Compactor* compactor() const { return machine_.key_mode().off() ? nullptr : &compactor_; }
  // Not OK: this replica has stopped, and why.
  const Status& fault() const { return machine_.fault(); }

 private:
  struct TrimCall {
    TrimSink* sink;
    uint64_t token;
    Offset log_start;  // asked for
    Term term;         // in which it was taken
  };
  // A batch whose condition has to be looked up in the store.
  struct ConditionalCall {
    ProduceCall call;
    uint64_t token;
    ProduceSink* sink;
    KeyIndex::ReadPin pin;
    LogIndex keys_since;  // KeyMode::since when the look began
  };
  struct KeyLook;  // of a conditional call: asked on a reader, answered here
  struct KeyFound;
  struct Wake;      // a look at what moved, posted
  struct CutPlace;  // where the log may be cut: asked on a reader, answered here
  struct CutPlaced;

  // PartitionMachine::Observer: inside of the group, so only noted and posted.
  void OnAdvanced() override { PostWake(); }
  void OnLeadership() override;
  void OnFault() override;
  void ProposeTrim(uint64_t number);
  void AnswerTrim(uint64_t number, const Status& status);
  // raft::ReadSink: of trims beyond the end, which only a leader that is sure of it may refuse.
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;
  // raft::ProposalSink: of trims.
  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

  // Call before anything that may start work: updates Context::now, and asks for the next tick.
  void Activate();
  // Moves a running timer to `tick` if that is earlier.
  void TickNoLaterThan(raft::Tick tick);
  raft::Tick NextTickNeeded() const;
  void PostWake();
  void LookAround();
  void OnKeyFound(uint64_t number, const Result<std::optional<KeyPosition>>& position);
  void PlaceCut();
  void Cut();
  void OnCutPlace(Offset log_start, const Result<storage::EntryHeader>& header);

  PartitionMachine machine_;
  Context context_;
  ProducePath produce_;
  FetchPath fetch_;
  Retention retention_;
  Tiering tiering_;
  UnappliedKeys unapplied_keys_;
  KeyReads key_reads_;
  KeyIndexer key_indexer_;
  Compactor compactor_;
  KeyMaintenance key_upkeep_;
  uint64_t next_conditional_ = 1;
  std::map<uint64_t, ConditionalCall> conditional_;
  std::shared_ptr<bool> alive_;
  bool wake_posted_ = false;
  bool leadership_moved_ = false;
  uint64_t next_trim_ = 1;
  std::map<uint64_t, TrimCall> trims_;
  Offset cut_for_;   // the local start that the anchor was last moved for
  LogIndex cut_at_;  // the anchor that was last cut at, where keys are kept
  bool cut_placing_ = false;
  raft::Tick cut_retry_at_ = raft::kNever;
};

}  // namespace flotilla::partition
