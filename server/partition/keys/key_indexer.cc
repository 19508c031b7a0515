#include "server/partition/keys/key_indexer.h"

#include <glog/logging.h>

#include <utility>

#include "server/partition/keys/key_reads.h"

namespace flotilla::partition {

struct KeyIndexer::Done {
  KeyIndexer* indexer;
  std::weak_ptr<bool> alive;
  Result<Gathered> gathered;

  void operator()() const {
    if (!alive.expired()) indexer->OnGathered(gathered);
  }
};

struct KeyIndexer::Job {
  KeyIndexer* indexer;  // not dereferenced on the reader thread
  std::weak_ptr<bool> alive;
  GatherCall call;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const { executor->Post(Done{.indexer = indexer, .alive = alive, .gathered = GatherCommitted(call, *log)}); }
};

void KeyIndexer::Advance() {
  PartitionMachine& machine = context_.machine;
  KeyIndex& keys = machine.keys();
  if (!keys.cursor() || machine.key_mode().off() || reading_ || context_.now < retry_at_) return;
  // During a replay, the aborted transactions and the segments' entries are incomplete.
  if (machine.replaying() || !machine.fault().ok()) return;
  // Waiting for the disk keeps the number of keys in memory bounded.
  if (keys.due() && !context_.handle.CollectRows()) return;
  if (machine.compaction().HasMissed(keys.cursor()->since_ms, keys.cursor()->next)) {
    LOG(INFO) << "the key index has missed a tombstone and is rebuilt group=" << context_.around.group << " offset=" << keys.cursor()->next;
    machine.ResetKeyIndex();
  }
  const Offset next = keys.cursor()->next;
  if (next >= machine.last_stable_offset()) return;
  PlanPass(next);
  if (context_.handle.stable() >= pass_->applied) Step();
}

bool KeyIndexer::idle() const {
  PartitionMachine& machine = context_.machine;
  if (reading_) return false;
  if (machine.key_mode().off() || !machine.keys().cursor()) return true;
  return !machine.keys().due() && machine.keys().cursor()->next >= machine.last_stable_offset();
}

void KeyIndexer::PlanPass(Offset next) {
  PartitionMachine& machine = context_.machine;
  const uint64_t opening = machine.keys().opening();
  const LogIndex revision = machine.compaction().compacted().revision();
  const bool same_log = pass_ && pass_->opening == opening && pass_->revision == revision;
  if (same_log && next < pass_->end) return;
  if (!same_log) at_ = {.next = next};
  pass_ = {.opening = opening, .revision = revision, .end = machine.last_stable_offset(), .applied = machine.applied()};
}

void KeyIndexer::Step() {
  const PartitionMachine& machine = context_.machine;
  const Surroundings& around = context_.around;
  GatherCall call{.group = around.group,
                  .from = at_,
                  .end = pass_->end,
                  .last = pass_->applied + 1,
                  .log_start = machine.log_start(),
                  .records_max = context_.options.compaction_step_records};
  ChooseSource(machine.compaction().compacted(), machine.transactions(), &call);
  reading_ = true;
  around.readers.Post(Job{.indexer = this, .alive = alive_, .call = std::move(call), .log = &around.log, .executor = &around.executor});
}

void KeyIndexer::OnGathered(const Result<Gathered>& gathered) {
  reading_ = false;
  KeyIndex& keys = context_.machine.keys();
  if (keys.opening() != pass_->opening) return Advance();  // the index was reset during the read
  if (!gathered.ok()) return Fail(gathered.status());
  for (const Gathered::Record& each : gathered->records) {
    if (each.record.indexable()) keys.NoteNew(*each.record.key, each.position());
  }
  at_ = gathered->to;
  keys.SetCursor({.next = at_.next, .since_ms = keys.cursor()->since_ms});
  context_.key_reads->Advance();
  Advance();
}

void KeyIndexer::Fail(const Status& why) {
  pass_.reset();
  // A trim or a compaction has overtaken the read.
  const bool moved = why.reason() == Reason::kTrimmed || why.reason() == Reason::kOffsetOutOfRange;
  retry_at_ = context_.now + (moved ? 1 : context_.options.cut_retry_ticks);
  if (moved) return;
  LOG(WARNING) << "the key index is stalled group=" << context_.around.group << " reason=" << why;
  if (why.reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(why);
}

}  // namespace flotilla::partition
