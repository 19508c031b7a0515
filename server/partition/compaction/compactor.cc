#include "server/partition/compaction/compactor.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>

#include "server/partition/compaction/compaction_entries.h"

namespace flotilla::partition {
namespace {

constexpr raft::Tick kCheckTicks = 10;  // 0.5 s
// A partition with at most so many ahead of it asks for a slot at every tick. Fewer than that get a slot within kCheckTicks.
constexpr uint64_t kNearSlot = 64;
// The long-term budget of a compaction that frees little, in bytes per millisecond: a larger partition is compacted less often.
constexpr uint64_t kTombstonesPace = 256;
constexpr uint64_t kLeftoversPace = 64;
// Replaced records are not urgent, unless tombstones replaced them.
constexpr int64_t kLeftoversPauses = 10;
// A compaction that frees space for a trim or a nearly full disk waits only this fraction of the pause.
constexpr int64_t kUrgentPauseShare = 12;
constexpr uint64_t kUrgentPace = 16 * limits::kKiB;
// Compaction is worth its cost at any partition size when this fraction of the log is garbage.
constexpr uint64_t kWasteShare = 5;
constexpr uint64_t kAnyPace = UINT64_MAX;
// Key index rows and entry framing add about a third to the bytes that a compaction writes.
constexpr uint64_t kOverheadShare = 3;
constexpr raft::Tick kHurryTicks = 60;  // 3 s
// On a nearly full disk a segment takes this fraction of the spare space: it may take a few segments before the log can be trimmed.
constexpr uint64_t kSpareShare = 8;
// On such a disk the store frees trimmed entries within about this time.
constexpr raft::Tick kReclaimTicks = 20;  // 1 s
// A segment below this fraction of the target size is merged with its neighbour.
constexpr uint64_t kSmallShare = 8;
// Steps run for this long, then pause for a tick. Without the pause, producers lose a quarter of their throughput on two cores.
constexpr raft::Tick kWorkTicks = 2;

}  // namespace

// --- Scheduling

Compactor::~Compactor() {
  if (context_.around.compaction_slots != nullptr) context_.around.compaction_slots->Leave(this);
}

void Compactor::Leave() {
  if (std::exchange(has_slot_, false)) counters_.time += context_.around.clock.Now() - slot_since_;
  progress_.reset();
  survey_.reset();
  surveyed_ = {};
  lagging_keys_.reset();
  if (context_.around.compaction_slots != nullptr) context_.around.compaction_slots->Leave(this);
}

void Compactor::Hurry() { hurry_until_ = context_.now + kHurryTicks; }

bool Compactor::Rested(int64_t pause_ms, uint64_t pace) const {
  const CompactionState& compaction = context_.machine.compaction();
  const int64_t now_ms = context_.around.clock.WallMillis();
  const uint64_t all = compaction.compacted().bytes() + compaction.new_bytes();
  const int64_t pause = std::max(pause_ms, static_cast<int64_t>(all / pace));
  return now_ms < compaction.begun_ms() || now_ms - compaction.begun_ms() >= pause;  // also if the clock has moved backwards
}

bool Compactor::Due() const {
  const CompactionState& compaction = context_.machine.compaction();
  const PartitionOptions& options = context_.options;
  const PartitionConfig& config = context_.config;
  const LogEnds ends = context_.machine.log_ends();
  const bool has_new = compaction.compaction_point() < ends.stable;
  // The log cannot be truncated past an open transaction, so another copy of the compacted records would only take space.
  if (!has_new && ends.stable < ends.end) return false;
  const CompactionState::NewData fresh = compaction.StableNewData(ends);
  const uint64_t compacted = compaction.compacted().bytes();
  const uint64_t trimmed = retention_.trimmed_bytes();
  if (fresh.bytes >= std::max<uint64_t>(options.compaction_bytes, compacted - std::min(compacted, trimmed))) return true;

  const int64_t oldest_ms = compaction.oldest_tombstone_ms();
  const bool only_last_record = config.keeps_last_record && expired_last_record_end_ == ends.end;
  const bool expired =
      oldest_ms != 0 && !only_last_record && context_.around.clock.WallMillis() - oldest_ms >= config.tombstone_retention_ms;
  const bool tombstones = expired || fresh.tombstones != 0;
  const uint64_t all = compacted + compaction.new_bytes();
  const bool hurried = context_.now < hurry_until_;
  const bool too_large = config.retention_bytes >= 0 && all > static_cast<uint64_t>(config.retention_bytes);
  const uint64_t waste = trimmed + (hurried || too_large ? fresh.bytes : 0);
  // No new record is older than the last compaction's first entry, and the next compaction waits for the minimum lag.
  const bool overdue = config.compaction_lag_ms_max >= 0 && (has_new || expired) &&
                       Rested(config.compaction_lag_ms_max - config.compaction_lag_ms_min, kAnyPace);
  if (overdue || waste > all / kWasteShare) return Rested(options.compaction_pause_ms / kUrgentPauseShare, kAnyPace);
  if (hurried && tombstones) return Rested(options.compaction_pause_ms / kUrgentPauseShare, kUrgentPace);
  if (tombstones) return Rested(options.compaction_pause_ms, kTombstonesPace);
  return (has_new || trimmed != 0) && Rested(kLeftoversPauses * options.compaction_pause_ms, kLeftoversPace);
}

bool Compactor::Wanted() const {
  const PartitionMachine& machine = context_.machine;
  if (!context_.config.keeps_keys || machine.key_mode().off() || !context_.MayServe().ok()) return false;
  if (machine.key_mode().indexing()) return true;
  const std::optional<Compaction>& running = machine.compaction().running();
  if (!running) return Due();
  const int64_t lag_ms = context_.config.compaction_lag_ms_min;
  if (lag_ms > 0 && context_.around.clock.WallMillis() - machine.compaction().begun_ms() < lag_ms) return false;
  return machine.indexed_end() >= running->end;
}

void Compactor::OnTick() {
  if (busy() || (!has_slot_ && check_at_ > context_.now && !context_.KeyChangeDue())) return;
  if (!has_slot_) check_at_ = context_.now + kCheckTicks;
  Poll();
}

raft::Tick Compactor::NextTick() const {
  if (busy() || has_slot_ || context_.KeyChangeDue()) return context_.now + 1;
  return context_.machine.key_mode().off() ? raft::kNever : check_at_;
}

void Compactor::Advance() {
  if (has_slot_ && !busy()) Poll();
}

void Compactor::Poll() {
  if (context_.KeyChangeDue() && context_.MayServe().ok()) {
    Leave();
    check_at_ = context_.now;
    Propose(storage::EntryKind::kControl, EncodeKeyChange({.epoch = context_.config.key_epoch, .keeps_keys = context_.config.keeps_keys}));
    return;
  }
  if (!Wanted()) {
    obstacle_ = {};
    return Leave();
  }
  if (!has_slot_) slot_since_ = context_.around.clock.Now();
  has_slot_ = context_.around.compaction_slots == nullptr || context_.around.compaction_slots->Take(this);
  if (!has_slot_) {
    // A slot must not be idle while others wait for one.
    check_at_ = context_.now + (context_.around.compaction_slots->Ahead(this) <= kNearSlot ? 0 : kCheckTicks);
    return;
  }
  return context_.machine.key_mode().indexing() ? Index() : Compact();
}

void Compactor::Index() {
  if (const Status writable = context_.MayWrite(Need::kRecords); !writable.ok()) return Fail(writable);
  if (!context_.machine.keys().cursor()) return Step();
  // Each replica reads the older records itself (key_indexer.h), so an empty list covers them all.
  const KeyMode& mode = context_.machine.key_mode();
  Propose(storage::EntryKind::kControl,
          EncodeFoundKeys({.from = mode.next, .to = mode.end, .time_ms = context_.around.clock.WallMillis()}));
}

void Compactor::Compact() {
  const CompactionState& compaction = context_.machine.compaction();
  if (!compaction.running()) {
    Propose({.kind = CompactionStep::Kind::kBegin});
    return;
  }
  const Compaction& running = *compaction.running();
  if (!compaction.FirstUncompacted()) {
    // Only the end of a segment can say where the remaining records start in the log.
    if (running.partial && running.open && running.open->end == running.end) return EndSegment(*running.open);
    if (Propose({.kind = CompactionStep::Kind::kEnd})) ++counters_.compactions;
    return Leave();  // release the slot even if the next compaction is due: other partitions may be waiting
  }
  if (!running.open) {
    if (next_segment_at_ <= context_.now) Propose({.kind = CompactionStep::Kind::kBeginSegment, .from = compaction.OldestUncompacted()});
    return;
  }
  if (SegmentIsDone(running)) return EndSegment(*running.open);
  if (const Status writable = context_.MayWrite(Need::kMaintenance); !writable.ok()) return Fail(writable);
  const std::optional<uint64_t> spare = SpareBytes();
  if (spare && !context_.config.compacts_in_segments && surveyed_ != running.begin) {
    survey_ = Survey{.next = running.open->end, .spare_bytes = *spare};
  }
  if (context_.config.compaction_lag_ms_min > 0 && surveyed_ != running.begin) {
    progress_.reset();
    survey_ = Survey{.next = Offset{}, .spare_bytes = UINT64_MAX};
    lagging_keys_.emplace(running.begin, context_.options.lagging_keys_bytes_max);
  }
  if (!Yields()) Step();
}

bool Compactor::Yields() {
  if (context_.now > yield_at_) yield_at_ = context_.now + kWorkTicks;
  return context_.now == yield_at_;
}

std::optional<uint64_t> Compactor::SpareBytes() const {
  return context_.around.disks == nullptr ? std::nullopt : context_.around.disks->SpareBytes();
}

bool Compactor::SegmentIsDone(const Compaction& running) const {
  const Segment& open = *running.open;
  if (open.end == running.end) return true;
  if (open.end == open.from || !context_.config.compacts_in_segments) return false;
  const uint64_t bytes_max = std::min(context_.options.segment_bytes, SpareBytes().value_or(UINT64_MAX) / kSpareShare);
  if (open.bytes >= bytes_max) return true;
  const CompactedSegments& compacted = context_.machine.compaction().compacted();
  const Segment* next = compacted.Find(open.end);
  if (open.end != (next == nullptr ? compacted.end() : next->from)) return false;
  // The next records may be late in the log, or compacted already. Copying them then frees nothing, but keeps the number of segments low.
  const uint64_t again = next != nullptr && running.Wrote(*next) ? next->bytes : 0;
  return std::max(open.bytes, again) >= bytes_max / kSmallShare;
}

void Compactor::EndSegment(const Segment& open) {
  const bool knows_rest = progress_ && progress_->term == context_.machine.leadership().term && progress_->cursor.next == open.end;
  if (SpareBytes()) next_segment_at_ = context_.now + kReclaimTicks;
  Propose({.kind = CompactionStep::Kind::kEndSegment, .rest = knows_rest ? progress_->cursor.position : LogIndex{}});
}

// Back off after a failure, such as a full disk.
void Compactor::Rest() {
  Leave();
  check_at_ = context_.now + context_.options.cut_retry_ticks;
}

void Compactor::Fail(const Status& why) {
  LOG_IF(WARNING, obstacle_.ok()) << "compaction is stalled group=" << context_.around.group << " reason=" << why;
  ++counters_.failures;
  obstacle_ = why;
  Rest();
}

// --- A step

struct Compactor::Done {
  Compactor* compactor;
  std::weak_ptr<bool> alive;
  Term term;
  Result<Gathered> gathered;

  void operator()() {
    if (!alive.expired()) compactor->OnGathered(term, std::move(gathered));
  }
};

struct Compactor::Job {
  Compactor* compactor;  // not dereferenced on the reader thread
  std::weak_ptr<bool> alive;
  Term term;
  GatherCall call;
  std::shared_ptr<OffsetMap> offset_map;  // used only by the reader thread until the job is done
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(Done{.compactor = compactor, .alive = alive, .term = term, .gathered = Gather(call, *offset_map, *log)});
  }
};

Compactor::Task Compactor::task() const {
  const KeyMode& mode = context_.machine.key_mode();
  if (mode.indexing()) return {.begin = mode.since, .segment = mode.since, .next = mode.next, .first = mode.next, .end = mode.end};
  const CompactionState& compaction = context_.machine.compaction();
  const Compaction& running = *compaction.running();
  const Offset next = survey_ ? survey_->next : running.open->end;
  const Offset first = survey_ ? next : compaction.FirstUncompacted().value_or(next);
  return {.begin = running.begin, .segment = running.open->begin, .next = next, .first = first, .end = running.end};
}

void Compactor::Step() {
  PartitionMachine& machine = context_.machine;
  const Term term = machine.leadership().term;
  const auto [begin, segment, next, first, end] = task();
  if (context_.handle.stable() + 1 < segment) return;  // the followers' disks were faster; the next tick checks again
  if (!progress_ || progress_->term != term || progress_->task != begin) progress_ = {.term = term, .task = begin, .cursor = {next}};
  if (progress_->cursor.next != next) progress_->cursor = {next};
  if (progress_->offset_map == nullptr || progress_->offset_map->SpentAt(first)) {
    const OffsetMap::Scope scope{.from = first,
                                 .end = end,
                                 .indexed = machine.key_mode().on(),
                                 .offsets_max = context_.options.offset_map_offsets_max,
                                 .lags = lagging_keys_.has_value()};
    progress_->offset_map = std::make_shared<OffsetMap>(scope, machine.keys());
  }
  const std::optional<Compaction>& running = machine.compaction().running();
  GatherCall call{.group = context_.around.group,
                  .from = progress_->cursor,
                  .end = end,
                  .last = segment,
                  .log_start = machine.log_start(),
                  .records_max = context_.options.compaction_step_records,
                  .rows_void = machine.keys().is_void(),
                  .locate_end = running && running->partial};
  ChooseSource(machine.compaction().compacted(), machine.transactions(), &call);
  pin_ = machine.keys().BeginRead();
  const Surroundings& around = context_.around;
  around.readers.Post(Job{.compactor = this,
                          .alive = alive_,
                          .term = term,
                          .call = std::move(call),
                          .offset_map = progress_->offset_map,
                          .log = &around.log,
                          .executor = &around.executor});
}

void Compactor::OnGathered(Term term, Result<Gathered> gathered) {
  // The pinned index entries stay in memory until this task of the executor ends.
  context_.machine.keys().EndRead(*std::exchange(pin_, std::nullopt));
  if (!context_.MayServe().ok() || context_.machine.leadership().term != term) return Rest();
  if (!gathered.ok()) {
    if (gathered.status().reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(gathered.status());
    return Fail(gathered.status());
  }
  progress_->cursor = gathered->to;
  // The step was still building the offset map, or read only new records.
  if (gathered->to.next == gathered->from && gathered->from != task().end) return Step();
  if (!context_.machine.keys().cursor() && !unapplied_.Read(context_)) return Rest();
  DropReplaced(&gathered->records);
  if (survey_ && lagging_keys_) return AddToSurvey(gathered->to.next, 0);
  Write(*gathered);
}

void Compactor::DropReplaced(std::vector<Gathered::Record>* records) {
  std::vector<Gathered::Record> kept;
  for (Gathered::Record& old : *records) {
    const std::optional<Offset> newer = FindNewer(old);
    if (newer && progress_->offset_map->Counts(*newer)) continue;
    old.replaced |= newer.has_value();
    if (old.replaced && survey_) lagging_keys_->Add(*old.record.key, old.offset);
    if (!old.replaced || !lagging_keys_->HasAfter(*old.record.key, old.offset)) kept.push_back(old);
  }
  *records = std::move(kept);
}

std::optional<Offset> Compactor::FindNewer(const Gathered::Record& old) const {
  if (!old.record.indexable()) return std::nullopt;
  const KeyPosition* newest = context_.machine.keys().cursor() ? nullptr : unapplied_.Find(*old.record.key);
  if (newest == nullptr && progress_->offset_map->MayHaveChanged(*old.record.key)) newest = context_.machine.keys().Find(*old.record.key);
  return newest != nullptr && newest->offset > old.offset ? std::optional(newest->offset) : std::nullopt;
}

void Compactor::Write(const Gathered& gathered) {
  const int64_t now_ms = context_.around.clock.WallMillis();
  if (context_.machine.key_mode().indexing()) {
    Propose(storage::EntryKind::kControl, MakeKeyList(gathered, now_ms));
    return;
  }
  const CompactionRule rule{
      .segment = task().segment, .now_ms = now_ms, .end = task().end, .entry_bytes = context_.options.compacted_entry_bytes};
  const Result<std::vector<Bytes>> payloads = MakeCompactedEntries(gathered, context_.config, rule);
  if (!payloads.ok()) return Fail(payloads.status());
  size_t bytes = 0;
  for (const Bytes& payload : *payloads) bytes += payload.size();
  if (survey_) return AddToSurvey(gathered.to.next, bytes);
  counters_.records += gathered.scanned;
  // No tombstone is younger than the last record. If that had expired when the compaction began, all others are removed.
  if (!gathered.records.empty() && gathered.records.back().offset + 1 == rule.end &&
      IsExpiredTombstone(gathered.records.back(), context_.config, context_.machine.compaction().begun_ms())) {
    expired_last_record_end_ = rule.end;
  }
  for (const Bytes& payload : *payloads) {
    if (!Propose(storage::EntryKind::kData, payload)) return;
  }
}

void Compactor::AddToSurvey(Offset to, size_t bytes) {
  survey_->next = to;
  survey_->bytes += bytes + bytes / kOverheadShare;
  if (survey_->bytes > survey_->spare_bytes) {
    return Fail(Status(Reason::kDiskFull, "a copy of the surviving records takes more than the " +
                                              std::to_string(survey_->spare_bytes >> 20) +
                                              " MiB that the disk can spare; delete keys, trim or delete topics, or enlarge the disk"));
  }
  const Compaction& running = *context_.machine.compaction().running();
  if (to == running.end) {
    survey_.reset();
    surveyed_ = running.begin;
  }
  Step();
}

bool Compactor::Propose(CompactionStep step) {
  step.time_ms = context_.around.clock.WallMillis();
  return Propose(storage::EntryKind::kControl, EncodeCompactionStep(step));
}

bool Compactor::Propose(storage::EntryKind kind, Bytes payload) {
  const raft::Proposal proposal{.kind = kind, .payload = std::move(payload)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, 0, *this);
  if (index.ok()) {
    ++proposals_;
  } else {
    Rest();
  }
  return index.ok();
}

void Compactor::OnProposal(uint64_t /*token*/, const Status& status, const storage::EntryHeader& header) {
  --proposals_;
  if (!status.ok()) return Rest();
  obstacle_ = {};
  counters_.written_bytes += header.payload_bytes;
}

}  // namespace flotilla::partition
