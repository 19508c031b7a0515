#include "server/partition/produce.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "server/errors/refusal.h"
#include "server/partition/compaction/compacted_records.h"
#include "server/partition/produce_checks.h"
#include "server/partition/record_walk.h"
#include "server/partition/transactions/transaction_marker.h"

namespace flotilla::partition {
namespace {

Status OutcomeUnknown(const char* why) {
  return Status(Reason::kOutcomeUnknown, std::string(why) + "; the batch may have been appended: send it again only with a producer id");
}

Need NeedOf(const PreparedBatch& batch, const PartitionConfig& config) {
  return config.vital || (config.keeps_keys && batch.codec == Codec::kNone && OnlyDeletes(batch.records.view())) ? Need::kMaintenance
                                                                                                                 : Need::kRecords;
}

raft::Proposal MakeProposal(ProduceCall call, TimestampType type, int64_t now_ms) {
  const RecordSetSummary& summary = call.batch.summary;
  raft::Proposal proposal{
      .kind = storage::EntryKind::kData, .record_count = summary.records, .min_timestamp_ms = now_ms, .max_timestamp_ms = now_ms};
  if (type == TimestampType::kCreateTime && summary.without_timestamp < summary.records) {
    const bool all = summary.without_timestamp == 0;
    proposal.min_timestamp_ms = all ? summary.min_timestamp_ms : std::min(summary.min_timestamp_ms, now_ms);
    proposal.max_timestamp_ms = all ? summary.latest.timestamp_ms : std::max(summary.latest.timestamp_ms, now_ms);
  }
  proposal.payload = std::move(call.batch.records)
                         .Seal({.codec = call.batch.codec,
                                .timestamp_type = type,
                                .producer = call.producer,
                                .append_timestamp_ms = now_ms,
                                .crc32c = call.batch.crc32c,
                                .uncompressed_bytes = call.batch.uncompressed_bytes,
                                .transaction = call.transaction});
  return proposal;
}

}  // namespace

bool IsWithoutLeader(const Status& answer) {
  switch (answer.reason()) {
    case Reason::kNotLeader:
    case Reason::kNoLeader:
    case Reason::kTransferring:
    case Reason::kShuttingDown:
    case Reason::kGroupNotFound: return RefusalOf(answer) == Refusal::kNone;
    default: return false;
  }
}

Result<ProducePath::Calls::iterator> ProducePath::Admit(const Waiting& call) {
  if (calls_.size() >= context_.options.produce_calls_max) {
    ++counters_.refused;
    return Status(Reason::kOverloaded,
                  std::to_string(calls_.size()) + " produce calls wait in this partition, and that is the limit; " + "try again shortly")
        .With("limit", context_.options.produce_calls_max);
  }
  // The news of a new term may still be on its way to us, and what is pending is of the old one.
  const raft::StateMachine::Leadership& leadership = context_.machine.leadership();
  if (leadership.role == raft::Role::kLeader && leadership.term != pending_term_) OnLeadership();
  const uint64_t number = next_number_++;
  const auto admitted = calls_.emplace_hint(calls_.end(), number, call);
  lanes_[call.sink].push_back(number);
  counters_.waiting = calls_.size();
  deadline_ = std::min(deadline_, call.deadline);
  return admitted;
}

Status ProducePath::Produce(ProduceCall call, uint64_t token, ProduceSink& sink) {
  ++counters_.calls;
  const bool joins = Joins(call);
  const bool fits = joined_.bytes() + call.batch.records.size() <= std::min(limits::kJoinedBytesMax, context_.config.batch_bytes_max);
  // Before the chain is looked at: a failure breaks it.
  if (!joins || !fits || joined_in_ != context_.handle.term()) ProposeJoined();
  const uint64_t chain = call.link.chain;
  const bool linked = chain == 0 || chains_.Take(context_.handle.term(), call.link);
  const Result<Calls::iterator> admitted = Admit({.sink = &sink, .token = token, .acks = call.acks, .deadline = call.deadline});
  if (!admitted.ok()) return admitted.status();
  const auto waiting = *admitted;
  const uint64_t number = waiting->first;

  const int64_t now_ms = context_.around.clock.WallMillis();
  if (call.producer.sequence_wraps) call.producer = pending_.Widen(context_.machine.producers(), call.producer);
  const SequenceVerdict verdict = Decide(call, linked, now_ms);
  if (verdict.kind == SequenceVerdict::Kind::kRefused) {
    ++counters_.refused;
    if (IsWithoutLeader(verdict.status)) chains_.Break(chain);
    if (RefusalOf(verdict.status) == Refusal::kKeyChanged) {
      RefuseChangedKey(waiting, call);
    } else if (linked) {
      RefuseSurely(number, verdict.status);
    } else {
      Fail(waiting, verdict.status);
    }
    return {};
  }
  if (verdict.kind == SequenceVerdict::Kind::kDuplicate) {
    TakeRepeated(waiting, call, verdict.offset);
    return {};
  }
  if (joins) {
    const JoinedBatches::Part part{.call = number, .chain = chain, .records = call.batch.summary.records};
    joined_.Add(part, std::move(call.batch));
    joined_in_ = context_.handle.term();
    return {};
  }
  const Acks acks = call.acks;
  const Status proposed = ProposeAccepted(std::move(call), now_ms, waiting);
  if (!proposed.ok()) {
    ++counters_.refused;
    if (IsWithoutLeader(proposed)) chains_.Break(chain);
    Fail(waiting, proposed);
  } else if (acks == Acks::kNone) {
    Answer(waiting, {.status = {}, .record_count = waiting->second.answer.record_count});
  }
  AnswerLeaderAcks();
  return {};
}

Status ProducePath::ProposeAccepted(ProduceCall call, int64_t now_ms, Calls::iterator waiting) {
  const std::optional<CopyAppend> copy = call.copy;
  if (copy && copy->barrier) return ProposeModeEpoch(waiting);
  if (context_.config.mode_epoch > LogModeEpoch()) FLOTILLA_RETURN_IF_ERROR(ProposeModeEpoch(calls_.end()));
  if (copy) return ProposeCopy(std::move(call), *copy, waiting);
  return Propose(std::move(call), now_ms, waiting->first, &waiting->second);
}

Status ProducePath::Propose(ProduceCall call, int64_t now_ms, uint64_t number, Waiting* waiting) {
  FLOTILLA_RETURN_IF_ERROR(context_.MayWrite(NeedOf(call.batch, context_.config)));
  GroupHandle& handle = context_.handle;
  const Offset base_offset = handle.end().end_offset;
  const SequencedBatch sequence = SequenceOf(call);
  const Acks acks = call.acks;
  const TransactionId transaction = call.transaction;
  const raft::Proposal proposal = MakeProposal(std::move(call), context_.config.timestamp_type, now_ms);
  const Result<LogIndex> index = handle.Propose(proposal, number, *this);
  if (!index.ok()) return index.status();
  waiting->index = *index;
  waiting->term = context_.machine.leadership().term;
  waiting->answer = {.status = {}, .base_offset = base_offset, .record_count = sequence.count, .append_timestamp_ms = now_ms};
  if (sequence.producer.producer_id != 0) {
    pending_.Add(context_.machine.producers(), sequence, {.index = *index, .base_offset = base_offset});
  }
  if (transaction != TransactionId{}) pending_transactions_.AddBatch(transaction, *index);
  if (acks == Acks::kLeader) leader_acks_.emplace_back(*index, number);
  ++counters_.appended_batches;
  counters_.appended_records += sequence.count;
  counters_.appended_bytes += proposal.payload.size();
  return {};
}

void ProducePath::OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) {
  const auto joined = joined_proposals_.extract(token);
  if (!joined) return Settle(token, status, header.kind == storage::EntryKind::kGap ? header.end_offset() : header.base_offset);
  Offset offset = header.base_offset;
  for (const JoinedBatches::Part& part : joined.mapped()) Settle(part.call, status, std::exchange(offset, offset + part.records));
}

void ProducePath::Settle(uint64_t number, const Status& status, Offset base_offset) {
  const auto call = calls_.find(number);
  if (call == calls_.end() || call->second.answered) return;
  if (!status.ok()) return Fail(call, status);
  CHECK_EQ(base_offset, call->second.answer.base_offset);
  Answer(call, call->second.answer);
}

// --- Copies

Status ProducePath::ProposeCopy(ProduceCall call, const CopyAppend& copy, Calls::iterator waiting) {
  const uint32_t records = call.batch.summary.records;
  FLOTILLA_RETURN_IF_ERROR(context_.MayWrite(records == 0 ? Need::kRecords : NeedOf(call.batch, context_.config)));
  std::vector<raft::Proposal> proposals;
  if (const auto skipped = static_cast<uint32_t>(copy.base_offset - copy.expected_end_offset); skipped != 0) {
    proposals.push_back({.kind = storage::EntryKind::kGap, .record_count = skipped});
  }
  if (records != 0) proposals.push_back(MakeProposal(std::move(call), copy.timestamp_type, copy.append_timestamp_ms));
  const Result<LogIndex> first = context_.handle.Propose(proposals, waiting->first, *this);
  if (!first.ok()) return first.status();
  waiting->second.index = *first + (proposals.size() - 1);
  waiting->second.term = context_.machine.leadership().term;
  waiting->second.answer = {.status = {},
                            .base_offset = copy.base_offset,
                            .record_count = records,
                            .append_timestamp_ms = records == 0 ? 0 : copy.append_timestamp_ms};
  counters_.appended_batches += records == 0 ? 0 : 1;
  counters_.appended_records += records;
  counters_.appended_bytes += proposals.back().payload.size();
  return {};
}

Status ProducePath::ProposeModeEpoch(Calls::iterator waiting) {
  CHECK(joined_.parts().empty());  // they were accepted in an earlier mode, and belong before the entry
  FLOTILLA_RETURN_IF_ERROR(context_.MayWrite(Need::kMaintenance));
  const raft::Proposal proposal{.kind = storage::EntryKind::kControl, .payload = EncodeModeEpoch(context_.config.mode_epoch)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, waiting == calls_.end() ? 0 : waiting->first, *this);
  if (!index.ok()) return index.status();
  proposed_mode_epoch_ = context_.config.mode_epoch;
  proposed_mode_epoch_in_ = context_.handle.term();
  if (waiting == calls_.end()) return {};
  waiting->second.index = *index;
  waiting->second.term = context_.machine.leadership().term;
  waiting->second.answer.base_offset = context_.handle.end().end_offset;
  return {};
}

// --- Transactions

bool ProducePath::IsTransactionOpen(TransactionId id) const {
  const Term term = context_.machine.leadership().term;
  if (!context_.CheckLeader().ok() || term != context_.handle.term()) return false;
  const TransactionIndex& applied = context_.machine.transactions();
  // Proposals of an earlier term are applied or lost by now.
  return term == pending_term_ ? pending_transactions_.IsOpen(applied, id) : applied.IsOpen(id);
}

Status ProducePath::WriteMarkers(std::span<const TransactionMarker> markers, raft::Tick deadline, uint64_t token, ProduceSink& sink) {
  FLOTILLA_RETURN_IF_ERROR(CheckMarkers(markers));
  const Result<Calls::iterator> call = Admit({.sink = &sink, .token = token, .acks = Acks::kQuorum, .deadline = deadline});
  if (!call.ok()) return call.status();
  if (const Status proposed = ProposeMarkers(markers, *call); !proposed.ok()) Fail(*call, proposed);
  return {};
}

Status ProducePath::ProposeMarkers(std::span<const TransactionMarker> markers, Calls::iterator call) {
  FLOTILLA_RETURN_IF_ERROR(context_.CheckLeader());
  FLOTILLA_RETURN_IF_ERROR(context_.MayWrite(Need::kMaintenance));
  Waiting& waiting = call->second;
  waiting.answer.base_offset = context_.handle.end().end_offset;
  const raft::Proposal proposal{.kind = storage::EntryKind::kControl, .payload = EncodeMarkers(markers)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, call->first, *this);
  if (!index.ok()) return index.status();
  waiting.index = *index;
  waiting.term = context_.machine.leadership().term;
  for (const TransactionMarker& marker : markers) pending_transactions_.AddMarker(marker.id, *index);
  return {};
}

// --- Small batches that share an entry

bool ProducePath::Joins(const ProduceCall& call) const {
  // An entry has one producer, one codec and one transaction, and a condition is about the log as it is now.
  const bool plain = call.producer.producer_id == 0 && call.batch.codec == Codec::kNone && call.transaction == TransactionId{};
  const bool conditional = call.expected_next_offset || call.fence || call.key_condition || context_.config.keeps_keys;
  if (call.copy || context_.config.mode_epoch != LogModeEpoch()) return false;
  return plain && !conditional && call.acks == Acks::kQuorum && call.batch.records.size() <= limits::kJoinableBytesMax && Busy();
}

bool ProducePath::Busy() const {
  return context_.handle.end().last.index >= context_.machine.applied() + context_.options.join_behind_entries;
}

void ProducePath::ProposeJoined() {
  if (joined_.parts().empty()) return;
  const JoinedBatches joined = std::exchange(joined_, {});
  const uint64_t token = next_number_++;
  Waiting all{};
  Status status = context_.MayServe();
  if (status.ok() && joined_in_ != context_.handle.term())
    status = Status(Reason::kNoLeader, "the leader has changed; nothing was appended");
  if (status.ok()) status = Propose({.batch = joined.Join()}, context_.around.clock.WallMillis(), token, &all);
  if (!status.ok()) return RefuseJoined(joined, status);
  joined_proposals_.emplace(token, joined.parts());
  for (const JoinedBatches::Part& part : joined.parts()) {
    all.answer.record_count = part.records;
    if (const auto call = calls_.find(part.call); call != calls_.end() && !call->second.answered) {
      call->second.index = all.index;
      call->second.term = all.term;
      call->second.answer = all.answer;
    }
    all.answer.base_offset = all.answer.base_offset + part.records;
  }
}

void ProducePath::RefuseJoined(const JoinedBatches& joined, const Status& refusal) {
  counters_.refused += joined.parts().size();
  for (const JoinedBatches::Part& part : joined.parts()) {
    if (IsWithoutLeader(refusal)) chains_.Break(part.chain);
    Settle(part.call, refusal, {});
  }
}

// --- Sequences that come again

struct ProducePath::Compared {
  ProducePath* path;
  std::weak_ptr<bool> alive;
  uint64_t number;
  Result<bool> same;

  void operator()() const {
    if (!alive.expired()) path->OnCompared(number, same);
  }
};

struct ProducePath::CompareJob {
  ProducePath* path;  // not touched here
  std::weak_ptr<bool> alive;
  uint64_t number;
  RepeatedBatch repeated;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(Compared{.path = path, .alive = alive, .number = number, .same = CompareInLog(repeated, *log, group)});
  }
};

void ProducePath::TakeRepeated(Calls::iterator call, const ProduceCall& repeated, Offset offset) {
  const uint32_t count = repeated.batch.summary.records;
  call->second.answer = {.status = {}, .base_offset = offset, .record_count = count, .deduplicated = true};
  call->second.term = context_.machine.leadership().term;
  // A first attempt in the same transaction would have opened it, and would not be below the last stable offset.
  if (repeated.transaction != TransactionId{} &&
      (!IsTransactionOpen(repeated.transaction) || offset < context_.machine.last_stable_offset())) {
    ++counters_.refused;
    return RefuseSurely(call->first, SequenceReused(repeated.producer));
  }
  // Nobody can tell any more: it is believed. Of what was cleaned only the newest records are there.
  const Offset told = context_.machine.compaction().compaction_point();
  if (offset < std::max(context_.machine.local_start(), told)) return AwaitFirstAttempt(call);
  const RepeatedBatch batch{.base_offset = offset,
                            .count = count,
                            .crc32c = repeated.batch.crc32c,
                            .plain_crc32c = repeated.batch.plain_crc32c,
                            .transaction = repeated.transaction,
                            .by_sequence = repeated.producer.deduplicate_by_sequence};
  switch (CompareInMemory(batch, context_)) {
    case Sameness::kSame: return AwaitFirstAttempt(call);
    case Sameness::kOther: ++counters_.refused; return RefuseSurely(call->first, SequenceReused(repeated.producer));
    case Sameness::kNotInMemory: break;
  }
  call->second.refusal = SequenceReused(repeated.producer);
  const Surroundings& around = context_.around;
  around.readers.Post(CompareJob{.path = this,
                                 .alive = alive_,
                                 .number = call->first,
                                 .repeated = batch,
                                 .group = around.group,
                                 .log = &around.log,
                                 .executor = &around.executor});
}

void ProducePath::OnCompared(uint64_t number, const Result<bool>& same) {
  const auto call = calls_.find(number);
  if (call == calls_.end() || call->second.answered) return;
  const bool led = context_.MayServe().ok() && context_.machine.leadership().term == call->second.term;
  if (!led) {
    ++counters_.outcomes_unknown;
    return Fail(call, OutcomeUnknown("the leader lost the leadership while it searched for the first attempt"));
  }
  if (same.ok() && !*same) {
    ++counters_.refused;
    return RefuseSurely(number, call->second.refusal);
  }
  // What is damaged here others have: one of them takes this one's place. The only replica believes what it cannot read, as it does of
  // what was trimmed meanwhile.
  if (!same.ok() && GroupHandle::IsFault(same.status()) && !context_.handle.alone()) {
    Fail(call, context_.handle.Stopped(same.status()));
    return context_.handle.Fail(same.status());
  }
  AwaitFirstAttempt(call);
}

void ProducePath::AwaitFirstAttempt(Calls::iterator call) {
  ++counters_.duplicates;
  const ProduceResult& answer = call->second.answer;
  if (call->second.acks == Acks::kNone) return Answer(call, {.status = {}, .record_count = answer.record_count, .deduplicated = true});
  duplicates_.emplace(answer.base_offset + answer.record_count, call->first);
  AnswerDuplicates();
}

// --- Progress

void ProducePath::Advance() {
  if (!joined_.parts().empty() && (!Busy() || !context_.MayServe().ok())) ProposeJoined();
  pending_.AppliedTo(context_.machine.applied());
  pending_transactions_.AppliedTo(context_.machine.applied());
  AnswerDuplicates();
  AnswerLeaderAcks();
}

void ProducePath::AnswerDuplicates() {
  while (!duplicates_.empty() && duplicates_.begin()->first <= context_.machine.high_watermark()) {
    const auto call = calls_.find(duplicates_.begin()->second);
    duplicates_.erase(duplicates_.begin());
    if (call != calls_.end() && !call->second.answered) Answer(call, call->second.answer);
  }
}

void ProducePath::AnswerLeaderAcks() {
  if (leader_acks_.empty()) return;
  const LogIndex stable = context_.handle.stable();
  while (!leader_acks_.empty() && leader_acks_.front().first <= stable) {
    const auto call = calls_.find(leader_acks_.front().second);
    leader_acks_.pop_front();
    if (call != calls_.end() && !call->second.answered) Answer(call, call->second.answer);
  }
}

// Nobody knows what stays of what is pending. The group will tell of proposals in time; duplicates of them
// are not its business.
void ProducePath::OnLeadership() {
  const raft::StateMachine::Leadership& leadership = context_.machine.leadership();
  if (leadership.role == raft::Role::kLeader && leadership.term == pending_term_) return;
  pending_term_ = leadership.role == raft::Role::kLeader ? leadership.term : Term{};
  pending_.Clear();
  leader_acks_.clear();
  pending_transactions_.Clear();
  std::vector<uint64_t> orphans;
  for (const auto& [watermark, number] : duplicates_) orphans.push_back(number);
  duplicates_.clear();
  for (const uint64_t number : orphans) {
    const auto call = calls_.find(number);
    if (call != calls_.end() && !call->second.answered) {
      ++counters_.outcomes_unknown;
      Fail(call, OutcomeUnknown("the leader lost the leadership before the first attempt was committed"));
    }
  }
  if (!calls_.empty() && fate_at_ == raft::kNever) fate_at_ = context_.now + context_.options.outcome_ticks;
}

void ProducePath::OnTick() {
  ProposeJoined();
  AnswerLeaderAcks();
  if (fate_at_ <= context_.now) {
    fate_at_ = raft::kNever;
    FailWhere([&](const Waiting& call) { return call.index != LogIndex{} && call.term != pending_term_; },
              OutcomeUnknown("the leader lost the leadership"));
  }
  if (deadline_ <= context_.now) {
    FailWhere([&](const Waiting& call) { return call.deadline <= context_.now; },
              OutcomeUnknown("the call timed out and the batch is not committed"));
    deadline_ = raft::kNever;
    for (const auto& [number, call] : calls_) deadline_ = std::min(deadline_, call.deadline);
  }
}

template <typename Condition>
void ProducePath::FailWhere(Condition condition, const Status& status) {
  std::vector<uint64_t> numbers;
  for (const auto& [number, call] : calls_) {
    if (!call.answered && condition(call)) numbers.push_back(number);
  }
  for (const uint64_t number : numbers) {
    const auto call = calls_.find(number);
    if (call == calls_.end() || call->second.answered) continue;
    ++counters_.outcomes_unknown;
    Fail(call, status);
  }
}

void ProducePath::Close(const Status& outcome) {
  joined_ = {};
  pending_.Clear();
  pending_transactions_.Clear();
  duplicates_.clear();
  leader_acks_.clear();
  FailWhere([](const Waiting&) { return true; }, outcome);
}

// --- Answers

void ProducePath::RefuseSurely(uint64_t number, const Status& refusal) {
  const auto call = calls_.find(number);
  const Refusal kind = RefusalOf(refusal);
  const bool by_log = kind == Refusal::kOutOfOrder || kind == Refusal::kUnknownProducer || kind == Refusal::kOffsetMismatch ||
                      kind == Refusal::kSequenceReused || kind == Refusal::kLockFenced;
  // The next leader may have a newer mode, or the first attempt of this batch.
  const bool by_mode = kind == Refusal::kTopicIsCopy || kind == Refusal::kTopicReadOnly;
  if (!by_log && !by_mode) return Fail(call, refusal);
  call->second.refusal = refusal;
  call->second.term = context_.machine.leadership().term;
  if (const Status asked = context_.handle.ReadIndex(number, *this); !asked.ok()) Fail(call, asked);
}

void ProducePath::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  const auto call = calls_.find(token);
  if (call == calls_.end() || call->second.answered) return;
  // A read that began on a leader is also released when another one leads by then: OK alone does not say who we are.
  const bool led = context_.MayServe().ok() && context_.machine.leadership().term == call->second.term;
  if (status.ok() && led) return Fail(call, call->second.refusal);
  Fail(call, Status(Reason::kNoLeader, "this replica lost the leadership while confirming it; nothing was appended"));
}

void ProducePath::RefuseChangedKey(Calls::iterator call, const ProduceCall& refused) {
  call->second.expected_key_offset = refused.key_condition->offset;
  const CheckedRecord checked{.position = NewestOfKey(refused),
                              .compaction_revision = context_.machine.compaction().compacted().revision()};
  context_.key_reads->Lookup({.keys = {std::string(OnlyKeyOf(refused))}, .applied = context_.handle.end().last.index, .checked = checked},
                             call->first, *this);
}

void ProducePath::OnKeys(uint64_t token, KeyAnswer answer) {
  const auto call = calls_.find(token);
  if (call == calls_.end() || call->second.answered) return;
  if (!answer.status.ok()) return Fail(call, answer.status);
  std::optional<KeyedRecord> current = answer.records.empty() ? std::nullopt : std::move(answer.records.front());
  const std::optional<Offset> actual = current ? std::optional(current->offset) : std::nullopt;
  Answer(call, {.status = KeyChanged({.expected = call->second.expected_key_offset, .actual = actual}), .current = std::move(current)});
}

void ProducePath::Fail(Calls::iterator call, const Status& status) { Answer(call, {.status = status}); }

void ProducePath::Answer(Calls::iterator call, ProduceResult result) {
  call->second.answer = std::move(result);
  call->second.answered = true;
  Deliver(call->second.sink);
}

void ProducePath::Deliver(ProduceSink* sink) {
  const auto lane = lanes_.find(sink);
  if (lane == lanes_.end()) return;
  std::vector<std::pair<uint64_t, ProduceResult>> answers;
  std::deque<uint64_t>& numbers = lane->second;
  while (!numbers.empty()) {
    const auto call = calls_.find(numbers.front());
    if (!call->second.answered) break;
    answers.emplace_back(call->second.token, std::move(call->second.answer));
    calls_.erase(call);
    numbers.pop_front();
  }
  if (numbers.empty()) lanes_.erase(lane);
  counters_.waiting = calls_.size();
  for (const auto& [token, result] : answers) sink->OnProduced(token, result);
}

void ProducePath::Forget(ProduceSink& sink) {
  const auto lane = lanes_.find(&sink);
  if (lane == lanes_.end()) return;
  for (const uint64_t number : lane->second) calls_.erase(number);
  lanes_.erase(lane);
  counters_.waiting = calls_.size();
}

}  // namespace flotilla::partition
