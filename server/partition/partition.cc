#include "server/partition/partition.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "server/errors/refusal.h"
#include "server/partition/record_walk.h"
#include "server/partition/retention/trim_check.h"

namespace flotilla::partition {
namespace {

// Only retention and tiering need the ticks of an idle partition. A long retention is checked every 15 s, so 2 s of delay do not matter.
raft::Tick IdleTicksOf(const PartitionConfig& config) {
  constexpr int64_t kShortRetentionMillis = int64_t{4} * 60 * 1000;
  const bool is_short = config.retention_ms >= 0 && config.retention_ms <= kShortRetentionMillis;
  return is_short || config.tiering != nullptr ? Partition::kIdleTicks : 4 * Partition::kIdleTicks;
}

}  // namespace

struct Partition::KeyFound {
  Partition* partition;
  std::weak_ptr<bool> alive;
  uint64_t number;
  Result<std::optional<KeyPosition>> position;

  void operator()() const {
    if (!alive.expired()) partition->OnKeyFound(number, position);
  }
};

struct Partition::KeyLook {
  Partition* partition;  // not touched here
  std::weak_ptr<bool> alive;
  uint64_t number;
  std::string key;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(KeyFound{.partition = partition, .alive = alive, .number = number, .position = StoredPosition(*log, group, key)});
  }
};

struct Partition::Wake {
  Partition* partition;
  std::weak_ptr<bool> alive;

  void operator()() const {
    if (!alive.expired()) partition->LookAround();
  }
};

struct Partition::CutPlaced {
  Partition* partition;
  std::weak_ptr<bool> alive;
  Offset log_start;
  Result<storage::EntryHeader> header;

  void operator()() const {
    if (!alive.expired()) partition->OnCutPlace(log_start, header);
  }
};

struct Partition::CutPlace {
  Partition* partition;  // not touched here
  std::weak_ptr<bool> alive;
  Offset log_start;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(CutPlaced{.partition = partition, .alive = alive, .log_start = log_start, .header = log->FindOffset(group, log_start)});
  }
};

Partition::Partition(const Surroundings& surroundings, const PartitionOptions& options, const PartitionConfig& config)
    : machine_(options, *this, config.began_with_keys()),
      context_{.around = surroundings,
               .handle = GroupHandle(surroundings.host, surroundings.group),
               .options = options,
               .config = config,
               .machine = machine_},
      produce_(context_),
      fetch_(context_),
      retention_(context_),
      tiering_(context_, retention_),
      key_reads_(context_),
      key_indexer_(context_),
      compactor_(context_, unapplied_keys_, retention_),
      key_upkeep_(context_),
      alive_(std::make_shared<bool>(true)) {
  context_.key_reads = &key_reads_;
  context_.unapplied_keys = &unapplied_keys_;
}

Partition::~Partition() {
  alive_.reset();
  produce_.Close(Status(Reason::kOutcomeUnknown, "this node closed the partition; the batch may have been appended"));
  fetch_.Close(Status(Reason::kCancelled, "this node closed the partition; use another node"));
  key_reads_.Close(Status(Reason::kCancelled, "this node closed the partition; use another node"));
  for (const auto& [number, waiting] : std::exchange(conditional_, {})) {
    waiting.sink->OnProduced(waiting.token, {.status = Status(Reason::kNoLeader, "this node closed the partition; nothing was appended")});
  }
  for (const auto& [number, call] : std::exchange(trims_, {})) {
    call.sink->OnTrimmed(call.token, Status(Reason::kOutcomeUnknown, "this node closed the partition; trim again"), {});
  }
}

void Partition::Configure(const PartitionConfig& config) {
  Activate();
  const bool shelved = std::exchange(context_.config, config).shelved;
  retention_.Hurry();
  if (config.shelved && !shelved) fetch_.Advance();  // whoever waits for records is told that there will be none
}

// --- What moved

void Partition::PostWake() {
  if (std::exchange(wake_posted_, true)) return;
  context_.around.executor.Post(Wake{.partition = this, .alive = alive_});
}

void Partition::OnLeadership() {
  leadership_moved_ = true;
  PostWake();
}

void Partition::OnFault() {
  leadership_moved_ = true;
  PostWake();
}

void Partition::LookAround() {
  wake_posted_ = false;
  Activate();
  // Also when it was only this that could not read an entry: others may.
  if (!machine_.fault().ok()) context_.handle.Fail(machine_.fault());
  produce_.Advance();
  const bool leadership_moved = std::exchange(leadership_moved_, false);
  if (leadership_moved) produce_.OnLeadership();
  fetch_.Advance();
  key_indexer_.Advance();
  key_reads_.Advance();
  compactor_.Advance();
  retention_.Advance();
  PlaceCut();
  if (leadership_moved && context_.around.leadership != nullptr) {
    context_.around.leadership->OnPartitionLeadership(context_.around.group, machine_.leadership());
  }
}

// --- Time

void Partition::TickDue(raft::TimerWheel& timers, raft::Tick now) {
  timers.AdvanceTo(now, [now](raft::Timer& timer) { static_cast<Partition&>(timer).Tick(now); });
}

void Partition::Tick(raft::Tick now) {
  context_.now = now;
  // The group id spreads idle partitions over the ticks.
  const Surroundings& around = context_.around;
  const raft::Tick idle_ticks = IdleTicksOf(context_.config);
  if (around.timers != nullptr) around.timers->Schedule(*this, now + idle_ticks - (now + around.group.value()) % idle_ticks);
  produce_.OnTick();
  fetch_.OnTick();
  key_indexer_.Advance();
  key_reads_.Advance();
  compactor_.OnTick();
  key_upkeep_.OnTick();
  retention_.OnTick();
  tiering_.OnTick();
  if (cut_retry_at_ <= now) {
    cut_retry_at_ = raft::kNever;
    PlaceCut();
    Cut();
  }
  TickNoLaterThan(std::max(NextTickNeeded(), now + 1));
}

// Work that continues in a callback counts as in progress, because the callback reads Context::now and may set a deadline.
raft::Tick Partition::NextTickNeeded() const {
  const bool calls_wait = waiting_appends() != 0 || key_reads_.waiting() != 0 || !conditional_.empty();
  if (calls_wait || cut_placing_ || !retention_.idle() || !tiering_.idle() || !key_indexer_.idle() || !key_upkeep_.idle())
    return context_.now + 1;
  return std::min({fetch_.NextTick(), compactor_.NextTick(), cut_retry_at_});
}

void Partition::Activate() {
  if (!scheduled()) return;
  context_.now = context_.around.host.now();
  TickNoLaterThan(context_.now + 1);
}

void Partition::TickNoLaterThan(raft::Tick tick) {
  if (scheduled() && tick < due()) context_.around.timers->Schedule(*this, tick);
}

// --- Keys

Status Partition::Produce(ProduceCall call, uint64_t token, ProduceSink& sink) {
  Activate();
  if (!call.key_condition || !machine_.key_mode().on()) return produce_.Produce(std::move(call), token, sink);
  RecordWalk walk(call.batch.records.view());
  KeyIndex& keys = machine_.keys();
  const bool has_key = call.batch.codec == Codec::kNone && walk.Next() && walk.record().key;
  // Where memory knows it, or somebody will say no anyway, the store is not asked.
  if (!has_key || keys.is_void() || !context_.MayServe().ok() || keys.Find(*walk.record().key) != nullptr) {
    return produce_.Produce(std::move(call), token, sink);
  }
  const uint64_t number = next_conditional_++;
  const Surroundings& around = context_.around;
  around.readers.Post(KeyLook{.partition = this,
                              .alive = alive_,
                              .number = number,
                              .key = std::string(*walk.record().key),
                              .group = around.group,
                              .log = &around.log,
                              .executor = &around.executor});
  conditional_.emplace(
      number,
      ConditionalCall{
          .call = std::move(call), .token = token, .sink = &sink, .pin = keys.BeginRead(), .keys_since = machine_.key_mode().since});
  return {};
}

void Partition::OnKeyFound(uint64_t number, const Result<std::optional<KeyPosition>>& position) {
  const auto found = conditional_.find(number);
  if (found == conditional_.end()) return;
  ConditionalCall waiting = std::move(found->second);
  conditional_.erase(found);
  Status status = position.status();
  if (waiting.keys_since != machine_.key_mode().since) {  // the row is of an index that is gone
    status = Produce(std::move(waiting.call), waiting.token, *waiting.sink);
  } else if (position.ok()) {
    waiting.call.key_condition->stored = *position;
    status = produce_.Produce(std::move(waiting.call), waiting.token, *waiting.sink);
  } else if (GroupHandle::IsFault(status)) {
    if (!context_.handle.alone()) context_.handle.Fail(status);
    status = context_.handle.Stopped(status);
  }
  // What was applied while the store was asked is in memory until here.
  machine_.keys().EndRead(waiting.pin);
  if (!status.ok()) waiting.sink->OnProduced(waiting.token, {.status = status});
}

void Partition::Forget(ProduceSink& sink) {
  produce_.Forget(sink);
  for (auto waiting = conditional_.begin(); waiting != conditional_.end();) {
    if (waiting->second.sink != &sink) {
      ++waiting;
      continue;
    }
    machine_.keys().EndRead(waiting->second.pin);
    waiting = conditional_.erase(waiting);
  }
}

// --- Trimming

void Partition::Trim(Offset log_start, uint64_t token, TrimSink& sink) {
  if (Status status = context_.MayServe(); !status.ok()) return sink.OnTrimmed(token, status, machine_.log_start());
  if (log_start <= machine_.log_start()) return sink.OnTrimmed(token, {}, machine_.log_start());
  const uint64_t number = next_trim_++;
  trims_.emplace(number, TrimCall{.sink = &sink, .token = token, .log_start = log_start, .term = machine_.leadership().term});
  if (log_start <= machine_.high_watermark()) return ProposeTrim(number);
  // Beyond the end, as far as this replica knows. A leader that was deposed and has not heard of it must not say so.
  if (const Status asked = context_.handle.ReadIndex(number, *this); !asked.ok()) AnswerTrim(number, asked);
}

void Partition::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  const auto found = trims_.find(token);
  if (found == trims_.end()) return;
  const bool led = status.ok() && context_.MayServe().ok() && machine_.leadership().term == found->second.term;
  if (!led) {
    return AnswerTrim(token, Status(Reason::kNoLeader, "this replica lost the leadership while confirming it; nothing was trimmed"));
  }
  const Offset log_start = found->second.log_start;
  if (log_start <= machine_.high_watermark()) return ProposeTrim(token);
  AnswerTrim(token, Status(Reason::kOffsetOutOfRange, "the log cannot begin at " + std::to_string(log_start.value()) + ", it ends at " +
                                                          std::to_string(machine_.high_watermark().value()) + "; give at most that")
                        .With("offset", log_start.value())
                        .With("log_start_offset", machine_.log_start().value())
                        .With("high_watermark", machine_.high_watermark().value()));
}

void Partition::ProposeTrim(uint64_t number) {
  const Offset log_start = trims_.at(number).log_start;
  if (const Status stable = CheckTrimIsStable(log_start, transactions()); !stable.ok()) return AnswerTrim(number, stable);
  const raft::Proposal proposal{.kind = storage::EntryKind::kTrim, .payload = EncodeTrim(log_start)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, number, *this);
  if (!index.ok()) AnswerTrim(number, index.status());
}

void Partition::OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& /*header*/) { AnswerTrim(token, status); }

void Partition::AnswerTrim(uint64_t number, const Status& status) {
  const auto found = trims_.find(number);
  if (found == trims_.end()) return;
  const TrimCall call = found->second;
  trims_.erase(found);
  call.sink->OnTrimmed(call.token, status, machine_.log_start());
}

void Partition::Forget(TrimSink& sink) {
  std::erase_if(trims_, [&](const auto& row) { return row.second.sink == &sink; });
}

// The logical start has moved; the entries before it may go, on every replica for itself. Which ones: a
// reader finds it out.
void Partition::PlaceCut() {
  if (machine_.has_compaction_state()) {
    // A cleaning has placed it. What is trimmed goes with the next one: the log holds old records behind new ones.
    if (machine_.anchor() <= cut_at_) return;
    cut_at_ = machine_.anchor();
    return Cut();
  }
  const Offset log_start = machine_.local_start();
  // After a restart, the log may be cut further than the checkpoint knows.
  if (cut_placing_ || log_start <= cut_for_ || log_start < context_.handle.start_offset() || !machine_.fault().ok()) return;
  cut_placing_ = true;
  const Surroundings& around = context_.around;
  around.readers.Post(CutPlace{
      .partition = this, .alive = alive_, .log_start = log_start, .group = around.group, .log = &around.log, .executor = &around.executor});
}

void Partition::OnCutPlace(Offset log_start, const Result<storage::EntryHeader>& header) {
  cut_placing_ = false;
  if (machine_.has_compaction_state()) return;  // since a moment ago: cleanings place the cuts now
  // At the very end there is no such record yet: all that is applied may go.
  LogIndex anchor = machine_.applied();
  if (header.ok()) {
    anchor = std::min(anchor, header->index - 1);
  } else if (header.status().reason() == Reason::kDataLoss && !context_.handle.alone()) {
    return context_.handle.Fail(header.status());
  } else if (header.status().reason() != Reason::kOffsetOutOfRange || log_start < machine_.high_watermark()) {
    LOG(WARNING) << "the log position of a trim was not found group=" << context_.around.group << " log_start=" << log_start
                 << " reason=" << header.status();
    cut_retry_at_ = context_.now + context_.options.cut_retry_ticks;
    return;
  }
  machine_.MoveAnchor(anchor);
  cut_for_ = log_start;
  Cut();
  PlaceCut();  // the start may have moved on meanwhile
}

// Asks for it until it is done: a full disk, an earlier snapshot or a slow follower may be in the way.
void Partition::Cut() {
  if (context_.handle.start() >= machine_.anchor()) return;
  const Status asked = context_.handle.TakeSnapshot();
  VLOG_IF(1, !asked.ok()) << "a log cannot be cut yet group=" << context_.around.group << " reason=" << asked;
  cut_retry_at_ = context_.now + context_.options.cut_retry_ticks;
}

// --- Views

PartitionStatus Partition::status() const {
  return {.leadership = machine_.leadership(),
          .log_start_offset = machine_.log_start(),
          .high_watermark = machine_.high_watermark(),
          .applied = machine_.applied(),
          .anchor = machine_.anchor(),
          .producers = machine_.producers().producers(),
          .checkpoints = machine_.checkpoints(),
          .compaction_point = machine_.compaction().compaction_point(),
          .uncompacted_bytes = machine_.compaction().new_bytes(),
          .compacted_bytes = machine_.compaction().compacted().bytes(),
          .compacting = machine_.compaction().running().has_value(),
          .segments = machine_.compaction().compacted().all().size(),
          .produce = produce_.counters(),
          .fetch = fetch_.counters(),
          .fault = machine_.fault()};
}

}  // namespace flotilla::partition
