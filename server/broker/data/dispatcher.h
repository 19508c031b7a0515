// One attempt at one partition: hands a part of a call to the leader or a follower, here or on another node, and says what came of it.
// Whether to try again is for those who know the call (produce_session, partition_reads).
//
//   uint64_t ticket = dispatcher.Start({.partition = key, .group = group, .deadline = tick, .operation = ForwardFetch{...}},
//                                      token, sink);
//   ... sink.OnAttempt(token, {.status = NOT_LEADER, ...})      // once, never before Start returned
//
// Attempts at one partition that were started one after the other arrive in this order, as long as they go the same way.
// Executor only.
#pragma once

#include <cstdint>
#include <deque>
#include <unordered_map>
#include <utility>
#include <variant>

#include "server/broker/caller.h"
#include "server/broker/data/fence_gate.h"
#include "server/broker/data/open_transaction_reporter.h"
#include "server/broker/data/rack_traffic.h"
#include "server/broker/data/stage_times.h"
#include "server/broker/data/transaction_coordinators.h"
#include "server/broker/data/transaction_gate.h"
#include "server/broker/forward.h"
#include "server/broker/peer_network.h"
#include "server/broker/replicas/leader_table.h"
#include "server/broker/replicas/replicas.h"
#include "server/broker/routing/authorizer.h"
#include "server/broker/tick_clock.h"
#include "storage/base/random.h"

namespace flotilla::broker {

// The term in which this node surely leads the partition; nothing: it does not.
std::optional<Term> TermLed(Replicas& replicas, GroupId group);

// As Partition::MayServe, but OK in a deleted topic that can be undeleted: its transactions must still end.
Status MayWriteMarkers(const partition::Partition& partition);

struct Attempt {
  using Operation = std::variant<ForwardAppend, ForwardFetch, ForwardLocate, ForwardMarkers>;

  metadata::PartitionKey partition;
  GroupId group;
  // Gives up then; of a fetch this is not the time it may wait for records.
  raft::Tick deadline = raft::kNever;
  // On whose behalf. Null: the node's own, or another node's.
  const Caller* caller = nullptr;
  // Only here: NO_LEADER when this node does not lead.
  bool require_leader = false;
  // Of a fetch with `follower_ok`: the node to ask instead of the leader. It may be this one.
  NodeId follower = {};
  Operation operation;
};

// As Authorizer::CheckTopic, for what the attempt does. Only a node itself, whose principal is empty, may write markers.
Status CheckAttempt(const Authorizer& authorizer, std::string_view principal, const Attempt& attempt);

struct AttemptAnswer {
  // OK, what the leader says, NO_LEADER when nobody is known to lead: nothing was done. OUTCOME_UNKNOWN of an append whose
  // answer was lost.
  Status status;
  // Answered by another node: this one, leading in this term, with OK.
  NodeId remote;
  Term epoch;
  std::variant<std::monostate, partition::ProduceResult, partition::FetchResult> result;
};

class AttemptSink {
 public:
  virtual ~AttemptSink() = default;
  virtual void OnAttempt(uint64_t token, AttemptAnswer answer) = 0;
};

struct DispatchCounters {
  uint64_t local = 0;
  uint64_t forwarded = 0;
  uint64_t broken = 0;  // lost with the connection
};

class Dispatcher final : public ReplicaListener,
                         private partition::ProduceSink,
                         private partition::FetchSink,
                         private TransactionGate::Partitions {
 public:
  struct Surroundings {
    NodeId self;
    raft::Executor& executor;
    const TickClock& time;
    Replicas& replicas;
    LeaderTable& leaders;
    PeerNetwork& network;
    Authorizer& authorizer;
    RackTraffic& rack_traffic;
  };
  // References outlive this. `chains`: of names for chains, which no other dispatcher of the cluster may choose.
  Dispatcher(const Surroundings& around, Random chains);
  ~Dispatcher() override;

  // For partition::ChainLink.
  uint64_t NewChain() { return ++next_chain_ == 0 ? ++next_chain_ : next_chain_; }
  // `sink` lives until it is answered or the ticket is cancelled.
  uint64_t Start(Attempt attempt, uint64_t token, AttemptSink& sink);
  // Not answered any more. A read ends; an append goes on.
  void Cancel(uint64_t ticket);

  void OnForwardAnswer(NodeId from, ForwardAnswer answer);
  void OnForwardBroken(NodeId to);
  void Tick();
  // Attempts that are not answered yet.
  size_t size() const { return rows_.size(); }
  const DispatchCounters& counters() const { return counters_; }
  raft::Executor& executor() const { return around_.executor; }
  FenceGate& fences() { return fences_; }
  const RackTraffic& rack_traffic() const { return around_.rack_traffic; }
  // Call before the first attempt and the first tick. `coordinators` lives while this is in use.
  void set_transaction_coordinators(TransactionCoordinators& coordinators) { transaction_coordinators_ = &coordinators; }
  // Null until it is set.
  TransactionCoordinators* transaction_coordinators() const { return transaction_coordinators_; }
  StageTimesOf<DurationHistogram>& stage_times() { return stage_times_; }
  StageTimes ReadStageTimes() const { return {stage_times_.queue.Read(), stage_times_.replicate.Read(), stage_times_.forward.Read()}; }

  // ReplicaListener
  void OnReplicaOpened(GroupId /*group*/, partition::Partition& /*partition*/) override {}
  void OnReplicaClosing(GroupId group) override;

 private:
  struct Row {
    AttemptSink* sink;
    uint64_t token;
    GroupId group;
    bool append = false;
    bool markers = false;
    bool of_client = false;
    NodeId remote;              // 0: here
    uint64_t fetch_ticket = 0;  // of Partition::Fetch
    Term epoch;                 // in which `remote` led when it was asked
    bool repeatable = false;    // may be given up early: a read, markers, or an append that is deduplicated, aborted or copied
    raft::Tick give_up = raft::kNever;
    MonotonicTime begin{};         // of an append
    std::shared_ptr<Usage> usage;  // null: it is not counted
    size_t append_bytes = 0;
    bool at_follower = false;
    RackTraffic::Client client = {};
  };
  using Rows = std::unordered_map<uint64_t, Row>;

  void StartHere(uint64_t ticket, Row* row, partition::Partition& partition, Attempt attempt);
  // An append passes the fence gate, then the transaction gate.
  void AdmitFenced(uint64_t ticket, partition::Partition& partition, Attempt attempt);
  void AdmitTransactional(uint64_t ticket, partition::Partition& partition, Attempt attempt, FenceGate::Check fence);
  void AppendHere(uint64_t ticket, partition::Partition& partition, Attempt attempt, FenceGate::Check fence);
  void WriteMarkersHere(uint64_t ticket, partition::Partition& partition, const Attempt& attempt);
  void ReportOpenTransactions();
  void StartThere(uint64_t ticket, Row* row, const Leader& leader, Attempt attempt);
  void Answer(uint64_t ticket, AttemptAnswer answer);
  void Flush();
  void CancelAtReplica(uint64_t ticket, const Row& row);
  // Somebody else leads by now, and the one who was asked says nothing: it may be frozen.
  bool LedElsewhere(const Row& row) const;
  void LearnFrom(GroupId group, const Status& status, const Leader& hint, NodeId from);

  void OnProduced(uint64_t ticket, const partition::ProduceResult& result) override;
  void OnFetched(uint64_t ticket, partition::FetchResult result) override;

  // TransactionGate::Partitions
  std::optional<Term> LeaderTerm(GroupId group) const override;
  bool IsTransactionOpen(GroupId group, TransactionId id) const override;
  void Enlist(GroupId group, TransactionId id, std::function<void(const Status&)> done) override;

  const Surroundings around_;
  uint64_t next_chain_;
  FenceGate fences_;
  TransactionGate transaction_gate_{*this};
  OpenTransactionReporter reporter_{around_.time};
  TransactionCoordinators* transaction_coordinators_ = nullptr;
  uint64_t next_ticket_ = 1;
  Rows rows_;
  std::deque<std::pair<uint64_t, AttemptAnswer>> answers_;
  bool flush_posted_ = false;
  raft::Tick look_at_ = 0;
  uint64_t leaders_seen_ = 0;
  DispatchCounters counters_;
  StageTimesOf<DurationHistogram> stage_times_;
};

}  // namespace flotilla::broker
