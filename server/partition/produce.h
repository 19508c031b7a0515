// The way of a batch into the log. Decide (pure: limits, sequence, condition) and propose; then the answer
// comes with the watermark.
//
// Answers to one sink come in the order of its calls, whatever becomes of each. Outcomes are honest:
//   OK                 as safe as asked for, at base_offset; `deduplicated` when an earlier attempt did it
//   a refusal          nothing was appended (server/errors/refusal.h, and LIMIT_EXCEEDED, OVERLOADED, DISK_FULL,
//   TRANSFERRING, NO_LEADER) NOT_LEADER         nothing was appended, or it was taken away again for good:
//   safe to send again OUTCOME_UNKNOWN    maybe; send again only with a producer id
//
// Sinks are called on the group's executor, sometimes before Produce returns; they post and do not call back.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>

#include "raft/node/raft_host.h"
#include "server/partition/append_chains.h"
#include "server/partition/batch.h"
#include "server/partition/context.h"
#include "server/partition/joined_batches.h"
#include "server/partition/keys/key_reads.h"
#include "server/partition/pending_batches.h"
#include "server/partition/repeated_batch.h"
#include "server/partition/topic_mode.h"
#include "server/partition/transactions/pending_transactions.h"

namespace flotilla::partition {

enum class Acks : uint8_t {
  kQuorum,  // synced on a majority
  kLeader,  // synced on the leader's disk, or committed: whichever is noticed first; lost if the leader dies
            // before others have it
  kNone,    // nothing: it was accepted and may still be lost. No offset is told
};

// Append only if the newest record of the batch's only key is the one at `offset`; absent: only if the key has none.
struct KeyCondition {
  std::optional<Offset> offset = {};
  // Where the store says that the newest record stands; only the partition fills it in.
  std::optional<KeyPosition> stored = {};
};

struct ProduceCall {
  PreparedBatch batch;
  // producer_id 0: not deduplicated.
  ProducerBatch producer = {};
  // See SequencedBatch::after.
  std::optional<uint64_t> after = {};
  // Of a batch without a producer id: OUT_OF_ORDER when the link before it is missing. See append_chains.h.
  ChainLink link = {};
  Acks acks = Acks::kQuorum;
  // Append only there. A duplicate is recognised before this is looked at.
  std::optional<Offset> expected_next_offset = {};
  // The same.
  std::optional<KeyCondition> key_condition = {};
  // The same: whether the lock under which the batch is written still allows it. Empty: there is none.
  std::function<Status()> fence = {};
  // OUTCOME_UNKNOWN at this tick if nothing is known by then.
  raft::Tick deadline = raft::kNever;
  // 0: none. The batch opens the transaction unless it is open, so the caller has enlisted it (Partition::IsTransactionOpen). Needs
  // Acks::kQuorum. TRANSACTIONS_DISABLED; OVERLOADED: too many are open; SEQUENCE_REUSED: the sequence belongs to another transaction.
  TransactionId transaction = {};
  // Needs Acks::kQuorum, and excludes a producer, a transaction and every condition. Absent: TOPIC_IS_COPY or TOPIC_READ_ONLY unless the
  // topic is writable; a duplicate is recognized first. Present: OFFSET_MISMATCH, and the errors in topic_mode.h.
  std::optional<CopyAppend> copy = {};
};

// Of an answer: nothing was appended, because no surely leading replica took the batch. Whoever passes it on sends it again.
bool IsWithoutLeader(const Status& answer);

struct ProduceResult {
  Status status;
  // With OK, but not for Acks::kNone.
  Offset base_offset = {};
  uint32_t record_count = 0;
  bool deduplicated = false;
  // When the leader appended it; 0 when that is not remembered (deduplicated) or not told (kNone, errors).
  int64_t append_timestamp_ms = 0;
  // With KEY_CHANGED: the newest record of the key, if it has one.
  std::optional<KeyedRecord> current = {};
};

class ProduceSink {
 public:
  virtual ~ProduceSink() = default;
  virtual void OnProduced(uint64_t token, const ProduceResult& result) = 0;
};

struct ProduceCounters {
  uint64_t calls = 0;
  uint64_t appended_batches = 0;  // proposed
  uint64_t appended_records = 0;
  uint64_t appended_bytes = 0;
  uint64_t duplicates = 0;
  uint64_t refused = 0;
  uint64_t outcomes_unknown = 0;
  uint64_t waiting = 0;  // now
};

class ProducePath final : public raft::ProposalSink, private raft::ReadSink, private KeySink {
 public:
  explicit ProducePath(Context& context) : context_(context), alive_(std::make_shared<bool>(true)) {}

  // OVERLOADED: too many calls wait; the sink hears nothing of this one.
  Status Produce(ProduceCall call, uint64_t token, ProduceSink& sink);
  // See Partition.
  Status WriteMarkers(std::span<const TransactionMarker> markers, raft::Tick deadline, uint64_t token, ProduceSink& sink);
  bool IsTransactionOpen(TransactionId id) const;
  // The sink is gone: it is not called any more. What was proposed goes on.
  void Forget(ProduceSink& sink);

  // The machine applied something, or the log's disk moved on.
  void Advance();
  void OnLeadership();
  void OnTick();
  // Answers everybody; before the partition goes away.
  void Close(const Status& outcome);
  const ProduceCounters& counters() const { return counters_; }

  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

 private:
  struct Waiting {
    ProduceSink* sink;
    uint64_t token;
    Acks acks;
    raft::Tick deadline;
    // Of a proposal; 0: none.
    LogIndex index = {};
    Term term = {};
    ProduceResult answer = {};  // once it is known to be good
    bool answered = false;
    // To be said once it is sure that this replica leads.
    Status refusal = {};
    std::optional<Offset> expected_key_offset = {};  // of a KeyCondition that failed
  };
  struct CompareJob;                          // on a reader
  struct Compared;                            // back on the executor
  using Calls = std::map<uint64_t, Waiting>;  // by number, in the order of arrival

  // Registers a call, unless too many are waiting: OVERLOADED.
  Result<Calls::iterator> Admit(const Waiting& call);
  Status CheckTransaction(const ProduceCall& call) const;
  Status CheckLimits(const ProduceCall& call) const;
  Status CheckTimes(const RecordSetSummary& summary, int64_t now_ms) const;
  // The newest record of the key that the call's condition is about; a tombstone when there is none.
  KeyPosition NewestOfKey(const ProduceCall& call) const;
  // KEY_CHANGED (expected, actual).
  Status CheckKey(const ProduceCall& call) const;
  // OFFSET_MISMATCH (expected, actual).
  Status CheckEndOffset(Offset expected) const;
  Status CheckCopy(const ProduceCall& call, const CopyAppend& copy) const;
  // The newest mode epoch in the log, applied or proposed.
  uint32_t LogModeEpoch() const;
  // What to do with the call; the offset of a duplicate.
  // `linked`: the batch is in no chain, or follows its link.
  SequenceVerdict Decide(const ProduceCall& call, bool linked, int64_t now_ms) const;
  // Proposes an accepted call, after the mode epoch if the log lacks it.
  Status ProposeAccepted(ProduceCall call, int64_t now_ms, Calls::iterator waiting);
  Status Propose(ProduceCall call, int64_t now_ms, uint64_t number, Waiting* waiting);
  Status ProposeCopy(ProduceCall call, const CopyAppend& copy, Calls::iterator waiting);
  // `waiting`: the barrier that is answered when the entry is applied; calls_.end(): none.
  Status ProposeModeEpoch(Calls::iterator waiting);
  Status ProposeMarkers(std::span<const TransactionMarker> markers, Calls::iterator call);

  // Whether the batch waits for others, to share an entry with them.
  bool Joins(const ProduceCall& call) const;
  bool Busy() const;
  void ProposeJoined();
  void RefuseJoined(const JoinedBatches& joined, const Status& refusal);
  void Settle(uint64_t number, const Status& status, Offset base_offset);

  // Of a sequence that was appended at `offset`: a duplicate, or other records under the same numbers.
  void TakeRepeated(Calls::iterator call, const ProduceCall& repeated, Offset offset);
  void OnCompared(uint64_t number, const Result<bool>& same);
  // Answers when the first attempt is committed.
  void AwaitFirstAttempt(Calls::iterator call);

  // Refuses by what this replica has in its log. A leader that was deposed and has not heard of it lacks what the next one has: it
  // makes sure first.
  void RefuseSurely(uint64_t number, const Status& refusal);
  // Answers KEY_CHANGED with the record that the call was refused for, once that is committed.
  void RefuseChangedKey(Calls::iterator call, const ProduceCall& refused);
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;
  // The newest record of a key that is another one than expected.
  void OnKeys(uint64_t token, KeyAnswer answer) override;
  void Answer(Calls::iterator call, ProduceResult result);
  void Fail(Calls::iterator call, const Status& status);
  // Tells `sink` what is answered up to the first of its calls that is not.
  void Deliver(ProduceSink* sink);
  void AnswerDuplicates();
  void AnswerLeaderAcks();
  template <typename Condition>
  void FailWhere(Condition condition, const Status& status);

  Context& context_;
  std::shared_ptr<bool> alive_;  // what readers look at before they come back
  uint64_t next_number_ = 1;
  Calls calls_;
  std::unordered_map<ProduceSink*, std::deque<uint64_t>> lanes_;
  PendingBatches pending_;
  PendingTransactions pending_transactions_;
  AppendChains chains_;
  JoinedBatches joined_;  // accepted in `joined_in_`, and not proposed yet
  Term joined_in_;
  std::map<uint64_t, std::vector<JoinedBatches::Part>> joined_proposals_;  // by token
  Term pending_term_;
  uint32_t proposed_mode_epoch_ = 0;  // counts only in `proposed_mode_epoch_in_`
  Term proposed_mode_epoch_in_;
  std::multimap<Offset, uint64_t> duplicates_;             // by the watermark they wait for
  std::deque<std::pair<LogIndex, uint64_t>> leader_acks_;  // waiting for the leader's disk
  raft::Tick deadline_ = raft::kNever;                     // not later than the first of calls_
  raft::Tick fate_at_ = raft::kNever;                      // then proposals of earlier terms are given up
  ProduceCounters counters_;
};

}  // namespace flotilla::partition
