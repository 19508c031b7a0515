#include "server/partition/cleaner.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>

#include "server/partition/clean_entries.h"

namespace flotilla::partition {
namespace {

constexpr raft::Tick kLookTicks = 10;  // 0.5 s
// What a cleaning of little use may cost in the long run, bytes in a millisecond: the larger a partition, the rarer it is.
constexpr uint64_t kDeletionsPace = 256;
constexpr uint64_t kLeftoversPace = 64;
// Records that were replaced, but for deletions, are in no hurry.
constexpr int64_t kLeftoversPauses = 10;
// A cleaning that gives back space that somebody asked for, or that the disk needs, waits for this part of the pause only.
constexpr int64_t kUrgentPauseShare = 12;
constexpr uint64_t kUrgentPace = 16 * limits::kKiB;
// It is worth its cost when this part of the log is too much.
constexpr uint64_t kWasteShare = 5;
// Rows of keys and the framing of entries add about this part to what a cleaning writes.
constexpr uint64_t kOverheadShare = 3;
constexpr raft::Tick kHurryTicks = 60;  // 3 s

}  // namespace

// --- When

Cleaner::~Cleaner() {
  if (context_.around.cleaning != nullptr) context_.around.cleaning->Leave(this);
}

void Cleaner::Leave() {
  if (std::exchange(has_turn_, false)) counters_.time += context_.around.clock.Now() - turn_since_;
  progress_.reset();
  survey_.reset();
  fits_ = {};
  if (context_.around.cleaning != nullptr) context_.around.cleaning->Leave(this);
}

void Cleaner::Hurry() { hurry_until_ = context_.now + kHurryTicks; }

bool Cleaner::Rested(int64_t pause_ms, uint64_t pace) const {
  const CleanState& clean = context_.machine.clean();
  const int64_t now_ms = context_.around.clock.WallMillis();
  const uint64_t all = (clean.last() ? clean.last()->bytes : 0) + clean.new_bytes();
  const int64_t pause = std::max(pause_ms, static_cast<int64_t>(all / pace));
  return now_ms < clean.begun_ms() || now_ms - clean.begun_ms() >= pause;  // also after a clock that was ahead
}

bool Cleaner::Due() const {
  const CleanState& clean = context_.machine.clean();
  const PartitionOptions& options = context_.options;
  const PartitionConfig& config = context_.config;
  const uint64_t kept = clean.last() ? clean.last()->bytes : 0;
  const uint64_t trimmed = retention_.trimmed_bytes();
  if (clean.new_bytes() >= std::max<uint64_t>(options.clean_bytes, kept - std::min(kept, trimmed))) return true;

  const int64_t oldest_ms = clean.last() ? clean.last()->oldest_deletion_ms : 0;
  const bool expired = oldest_ms != 0 && context_.around.clock.WallMillis() - oldest_ms >= config.tombstone_retention_ms;
  const bool deletions = expired || clean.new_deletions() != 0;
  const uint64_t all = kept + clean.new_bytes();
  const bool hurried = context_.now < hurry_until_;
  const bool too_large = config.retention_bytes >= 0 && all > static_cast<uint64_t>(config.retention_bytes);
  const uint64_t waste = trimmed + (hurried || too_large ? clean.new_bytes() : 0);
  if (waste > all / kWasteShare || (hurried && deletions)) return Rested(options.clean_pause_ms / kUrgentPauseShare, kUrgentPace);
  if (deletions) return Rested(options.clean_pause_ms, kDeletionsPace);
  return (clean.new_bytes() != 0 || trimmed != 0) && Rested(kLeftoversPauses * options.clean_pause_ms, kLeftoversPace);
}

bool Cleaner::Wanted() const {
  const PartitionMachine& machine = context_.machine;
  if (!context_.config.keeps_keys || machine.key_mode().off() || !context_.MayServe().ok()) return false;
  return machine.key_mode().indexing() || machine.clean().running() || Due();
}

void Cleaner::OnTick() {
  if (busy() || (!has_turn_ && look_at_ > context_.now && !context_.KeyChangeDue())) return;
  if (!has_turn_) look_at_ = context_.now + kLookTicks;
  Look();
}

void Cleaner::Advance() {
  if (has_turn_ && !busy()) Look();
}

void Cleaner::Look() {
  if (context_.KeyChangeDue() && context_.MayServe().ok()) {
    Leave();
    look_at_ = context_.now;
    Propose(storage::EntryKind::kControl, EncodeKeyChange({.epoch = context_.config.key_epoch, .keeps_keys = context_.config.keeps_keys}));
    return;
  }
  if (!Wanted()) {
    obstacle_ = {};
    return Leave();
  }
  if (!has_turn_) turn_since_ = context_.around.clock.Now();
  has_turn_ = context_.around.cleaning == nullptr || context_.around.cleaning->Take(this);
  if (!has_turn_) {
    look_at_ = context_.now;  // a turn must not lie idle while many wait for one
    return;
  }
  if (context_.machine.key_mode().indexing()) {
    const Status room = context_.MayWrite(Need::kRecords);
    return room.ok() ? Step() : Fail(room);
  }
  const CleanState& clean = context_.machine.clean();
  if (!clean.running() || clean.running()->next == clean.running()->end) {
    const CleanStep step{.kind = clean.running() ? CleanStep::Kind::kEnd : CleanStep::Kind::kBegin,
                         .time_ms = context_.around.clock.WallMillis()};
    if (!Propose(storage::EntryKind::kControl, EncodeCleanStep(step)) || step.kind == CleanStep::Kind::kBegin) return;
    ++counters_.cleanings;
    return Leave();  // also when the next one is due already: others may wait
  }
  if (const Status room = context_.MayWrite(Need::kUpkeep); !room.ok()) return Fail(room);
  const std::optional<uint64_t> spare = context_.around.disks == nullptr ? std::nullopt : context_.around.disks->SpareBytes();
  if (spare && fits_ != clean.running()->begin) survey_ = Survey{.next = clean.running()->next, .spare_bytes = *spare};
  Step();
}

// After a failure: something is full, or in the way.
void Cleaner::Rest() {
  Leave();
  look_at_ = context_.now + context_.options.cut_retry_ticks;
}

void Cleaner::Fail(const Status& why) {
  LOG_IF(WARNING, obstacle_.ok()) << "cleaning waits group=" << context_.around.group << " reason=" << why;
  ++counters_.failures;
  obstacle_ = why;
  Rest();
}

// --- A step

struct Cleaner::Done {
  Cleaner* cleaner;
  std::weak_ptr<bool> alive;
  Term term;
  Result<Gathered> gathered;

  void operator()() {
    if (!alive.expired()) cleaner->OnGathered(term, std::move(gathered));
  }
};

struct Cleaner::Job {
  Cleaner* cleaner;  // not touched here
  std::weak_ptr<bool> alive;
  Term term;
  GatherCall call;
  std::shared_ptr<KeyCensus> census;  // the reader's, until it is done
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(Done{.cleaner = cleaner, .alive = alive, .term = term, .gathered = Gather(call, *census, *log)});
  }
};

Cleaner::Task Cleaner::task() const {
  const KeyMode& mode = context_.machine.key_mode();
  if (mode.indexing()) return {.begin = mode.since, .next = mode.next, .end = mode.end};
  const Cleaning& running = *context_.machine.clean().running();
  return {.begin = running.begin, .next = survey_ ? survey_->next : running.next, .end = running.end};
}

void Cleaner::Step() {
  PartitionMachine& machine = context_.machine;
  const Term term = machine.leadership().term;
  const auto [begin, next, end] = task();
  if (!progress_ || progress_->term != term || progress_->task != begin) progress_ = {.term = term, .task = begin, .cursor = {next}};
  if (progress_->cursor.next != next) progress_->cursor = {next};
  if (progress_->census == nullptr || progress_->census->SpentAt(next)) {
    const KeyCensus::Scope scope{
        .from = next, .end = end, .indexed = machine.key_mode().on(), .offsets_max = context_.options.census_offsets_max};
    progress_->census = std::make_shared<KeyCensus>(scope, machine.keys());
  }
  GatherCall call{.group = context_.around.group,
                  .from = progress_->cursor,
                  .end = end,
                  .last = begin,
                  .log_start = machine.log_start(),
                  .records_max = context_.options.clean_step_records,
                  .rows_void = machine.keys().is_void(),
                  .clean_point = machine.clean().clean_point()};
  if (const std::optional<Cleaning>& last = machine.clean().last()) {
    call.kept_begin = last->begin;
    call.kept_ended_ms = last->ended_ms;
    if (const Cleaning::Mark* mark = last->MarkFor(next)) call.kept_mark = mark->index;
  }
  look_ = machine.keys().BeginLook();
  const Surroundings& around = context_.around;
  around.readers.Post(Job{.cleaner = this,
                          .alive = alive_,
                          .term = term,
                          .call = call,
                          .census = progress_->census,
                          .log = &around.log,
                          .executor = &around.executor});
}

void Cleaner::OnGathered(Term term, Result<Gathered> gathered) {
  // What the look has held in memory stays there until this turn of the executor ends.
  context_.machine.keys().EndLook(*std::exchange(look_, std::nullopt));
  if (!context_.MayServe().ok() || context_.machine.leadership().term != term) return Rest();
  if (!gathered.ok()) {
    if (gathered.status().reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(gathered.status());
    return Fail(gathered.status());
  }
  progress_->cursor = gathered->to;
  // It was still counting keys, or found nothing old among much that is new.
  if (gathered->to.next == gathered->from && gathered->from != task().end) return Step();
  if (!unapplied_.Read(context_)) return Rest();
  std::erase_if(gathered->records, [this](const Gathered::Record& old) { return IsReplaced(old); });
  Write(*gathered);
}

bool Cleaner::IsReplaced(const Gathered::Record& old) const {
  if (!old.record.indexable()) return false;
  const KeyPlace* newest = unapplied_.Find(*old.record.key);
  if (newest == nullptr && progress_->census->MayHaveChanged(*old.record.key)) newest = context_.machine.keys().Find(*old.record.key);
  return newest != nullptr && newest->offset > old.offset;
}

void Cleaner::Write(const Gathered& gathered) {
  const int64_t now_ms = context_.around.clock.WallMillis();
  if (context_.machine.key_mode().indexing()) {
    Propose(storage::EntryKind::kControl, MakeKeyList(gathered, now_ms));
    return;
  }
  const Result<std::vector<Bytes>> payloads = MakeKeptEntries(
      gathered, context_.config, {.cleaning = task().begin, .now_ms = now_ms, .entry_bytes = context_.options.kept_entry_bytes});
  if (!payloads.ok()) return Fail(payloads.status());
  size_t bytes = 0;
  for (const Bytes& payload : *payloads) bytes += payload.size();
  if (survey_) return AddToSurvey(gathered.to.next, bytes);
  counters_.records += gathered.looked;
  for (const Bytes& payload : *payloads) {
    if (!Propose(storage::EntryKind::kData, payload)) return;
  }
}

void Cleaner::AddToSurvey(Offset to, size_t bytes) {
  survey_->next = to;
  survey_->bytes += bytes + bytes / kOverheadShare;
  if (survey_->bytes > survey_->spare_bytes) {
    return Fail(Status(Reason::kDiskFull, "a copy of the records that stay takes more than the " +
                                              std::to_string(survey_->spare_bytes >> 20) +
                                              " MiB that the disk can spare; delete keys, trim or delete topics, or enlarge the disk"));
  }
  const Cleaning& running = *context_.machine.clean().running();
  if (to == running.end) {
    survey_.reset();
    fits_ = running.begin;
  }
  Step();
}

bool Cleaner::Propose(storage::EntryKind kind, Bytes payload) {
  const raft::Proposal proposal{.kind = kind, .payload = std::move(payload)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, 0, *this);
  if (index.ok()) {
    ++proposals_;
  } else {
    Rest();
  }
  return index.ok();
}

void Cleaner::OnProposal(uint64_t /*token*/, const Status& status, const storage::EntryHeader& header) {
  --proposals_;
  if (!status.ok()) return Rest();
  obstacle_ = {};
  counters_.written_bytes += header.payload_bytes;
}

}  // namespace flotilla::partition
