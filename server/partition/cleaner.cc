#include "server/partition/cleaner.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <utility>

#include "server/partition/key_reads.h"

namespace flotilla::partition {
namespace {

constexpr raft::Tick kLookTicks = 10;  // 0.5 s
constexpr size_t kReadBytes = 256 * limits::kKiB;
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

// Takes entries one by one until enough is gathered.
class Gatherer {
 public:
  Gatherer(const GatherCall& call, const storage::LogReader& log) : call_(call), log_(log) {
    out_.to = call.from;
    out_.place = call.place;
  }

  Result<Gathered> Run() {
    while (out_.to < call_.end && !enough_) {
      FLOTILLA_RETURN_IF_ERROR(FindPlace());
      if (out_.place >= call_.last) return Missing();
      const Result<std::vector<storage::Entry>> entries = log_.Read(call_.group, out_.place, call_.last, {.bytes = kReadBytes});
      if (!entries.ok()) return entries.status();
      const bool among_kept = AmongKept();
      for (const storage::Entry& entry : *entries) {
        read_bytes_ += entry.bytes();
        FLOTILLA_RETURN_IF_ERROR(among_kept ? TakeKept(entry) : TakeNew(entry));
        // What comes next stands among new records then, which begin before this entry.
        if (among_kept != AmongKept()) {
          out_.place = {};
          break;
        }
        if (enough_) break;
        out_.place = entry.index() + 1;
      }
      enough_ |= read_bytes_ >= limits::kCleanReadBytes;
    }
    return std::move(out_);
  }

 private:
  bool AmongKept() const { return out_.to < call_.clean_point; }

  Status Missing() const {
    return Status(Reason::kDataLoss, "the record at offset " + std::to_string(out_.to.value()) + " of group " +
                                         std::to_string(call_.group.value()) + " is not in the log before index " +
                                         std::to_string(call_.last.value()));
  }

  Status FindPlace() {
    if (out_.place != LogIndex{}) return {};
    if (AmongKept()) {
      out_.place = call_.kept_mark;
      return {};
    }
    const Result<storage::EntryHeader> header = log_.FindOffset(call_.group, out_.to);
    if (!header.ok()) return header.status();
    out_.place = header->index;
    return {};
  }

  Status TakeNew(const storage::Entry& entry) {
    if (entry.header.record_count == 0 || entry.header.end_offset() <= out_.to) return {};
    const Result<BatchHeader> header = DecodeBatchHeader(entry.payload.view());
    if (!header.ok()) return Status(Reason::kDataLoss, std::string(header.status().message()));
    out_.memory.push_back(entry.payload);
    const Origin origin{
        .leader_epoch = entry.term(), .timestamp_type = header->timestamp_type, .append_timestamp_ms = header->append_timestamp_ms};
    return TakeRecords(entry.payload.view().substr(kBatchHeaderBytes), entry.header.base_offset, origin, kDeletedNow);
  }

  Status TakeKept(const storage::Entry& entry) {
    if (!IsKept(entry.header)) return {};
    const Result<KeptBatch> kept = DecodeKept(entry.payload);
    if (!kept.ok()) return Status(Reason::kDataLoss, std::string(kept.status().message()));
    if (kept->header.pass != call_.kept_begin || kept->header.to <= out_.to) return {};
    out_.memory.push_back(entry.payload);
    for (const KeptRun& run : kept->runs) {
      if (run.end_offset() <= out_.to) continue;
      const int64_t since_ms = run.deleted_since_ms == kDeletedNow ? call_.kept_ended_ms : run.deleted_since_ms;
      FLOTILLA_RETURN_IF_ERROR(TakeRecords(run.records.view(), run.base_offset, run.origin(), since_ms));
      if (enough_) return {};
    }
    out_.to = kept->header.to;
    return {};
  }

  Status TakeRecords(std::string_view set, Offset offset, const Origin& origin, int64_t deleted_since_ms) {
    for (RecordWalk walk(set); walk.Next(); ++offset) {
      if (offset < out_.to) continue;
      if (enough_) return {};
      const RecordView& record = walk.record();
      const Result<bool> newest = MayBeNewest(record, offset);
      if (!newest.ok()) return newest.status();
      if (*newest) {
        out_.records.push_back(
            {.record = record, .origin = origin, .offset = offset, .deleted_since_ms = record.has_value ? 0 : deleted_since_ms});
        taken_bytes_ += record.framed.size() + kKeptRunBytes;
      }
      out_.to = offset + 1;
      ++out_.looked;
      enough_ = taken_bytes_ >= limits::kCleanStepBytes || out_.looked >= call_.records_max;
    }
    return {};
  }

  Result<bool> MayBeNewest(const RecordView& record, Offset offset) {
    if (offset < call_.log_start) {
      ++out_.trimmed;
      return false;
    }
    if (call_.rows_void || !record.key) return true;
    const Result<std::optional<KeyPlace>> stored = StoredPlace(log_, call_.group, *record.key);
    if (!stored.ok()) return stored.status();
    return !stored->has_value() || (*stored)->offset <= offset;
  }

  const GatherCall& call_;
  const storage::LogReader& log_;
  Gathered out_;
  size_t read_bytes_ = 0;
  size_t taken_bytes_ = 0;
  bool enough_ = false;
};

}  // namespace

Result<Gathered> Gather(const GatherCall& call, const storage::LogReader& log) { return Gatherer(call, log).Run(); }

// --- When

Cleaner::~Cleaner() { Leave(); }

void Cleaner::Leave() {
  has_turn_ = false;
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
  const bool expired = oldest_ms != 0 && oldest_ms + config.tombstone_retention_ms <= context_.around.clock.WallMillis();
  const bool deletions = expired || clean.new_deletions() != 0;
  const uint64_t all = kept + clean.new_bytes();
  const bool hurried = context_.now < hurry_until_;
  const bool too_large = config.retention_bytes >= 0 && all > static_cast<uint64_t>(config.retention_bytes);
  const uint64_t waste = trimmed + (hurried || too_large ? clean.new_bytes() : 0);
  if (waste > all / kWasteShare || (hurried && deletions)) return Rested(options.clean_pause_ms / kUrgentPauseShare, kUrgentPace);
  if (deletions) return Rested(options.clean_pause_ms, kDeletionsPace);
  return (clean.new_bytes() != 0 || trimmed != 0) && Rested(kLeftoversPauses * options.clean_pause_ms, kLeftoversPace);
}

void Cleaner::OnTick() {
  if (busy_ || (!has_turn_ && look_at_ > context_.now)) return;
  if (!has_turn_) look_at_ = context_.now + kLookTicks;
  Look();
}

void Cleaner::Advance() {
  if (has_turn_ && !busy_) Look();
}

void Cleaner::Look() {
  const CleanState& clean = context_.machine.clean();
  const bool wanted = context_.MayServe().ok() && (clean.running() || Due());
  if (!wanted) {
    obstacle_ = {};
    return Leave();
  }
  if (!has_turn_ && context_.around.cleaning != nullptr && !context_.around.cleaning->Take(this)) return;
  has_turn_ = true;
  const int64_t now_ms = context_.around.clock.WallMillis();
  if (!clean.running()) {
    return Propose(storage::EntryKind::kControl, EncodeCleanStep({.kind = CleanStep::Kind::kBegin, .time_ms = now_ms}));
  }
  if (clean.running()->next == clean.running()->end) {
    Propose(storage::EntryKind::kControl, EncodeCleanStep({.kind = CleanStep::Kind::kEnd, .time_ms = now_ms}));
    if (busy_) ++counters_.cleanings;
    return;
  }
  if (const Status room = context_.MayWrite(Need::kUpkeep); !room.ok()) return Fail(room);
  const std::optional<uint64_t> spare = context_.around.disks == nullptr ? std::nullopt : context_.around.disks->SpareBytes();
  if (spare && fits_ != clean.running()->begin) survey_ = Survey{.next = clean.running()->next, .spare_bytes = *spare};
  Step();
}

// After a failure: something is full, or in the way.
void Cleaner::Rest() {
  Leave();
  place_in_ = {};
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
  std::shared_ptr<const Result<Gathered>> gathered;

  void operator()() const {
    if (alive.expired()) return;
    static const Gathered kNothing;
    cleaner->OnGathered(term, gathered->status(), gathered->ok() ? **gathered : kNothing);
  }
};

struct Cleaner::Job {
  Cleaner* cleaner;  // not touched here
  std::weak_ptr<bool> alive;
  Term term;
  GatherCall call;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(
        Done{.cleaner = cleaner, .alive = alive, .term = term, .gathered = std::make_shared<const Result<Gathered>>(Gather(call, *log))});
  }
};

Offset Cleaner::Next() const { return survey_ ? survey_->next : context_.machine.clean().running()->next; }

void Cleaner::Step() {
  const CleanState& clean = context_.machine.clean();
  const Cleaning& running = *clean.running();
  GatherCall call{.group = context_.around.group,
                  .from = Next(),
                  .end = running.end,
                  .last = running.begin,
                  .place = place_in_ == running.begin && place_of_ == Next() ? place_ : LogIndex{},
                  .log_start = context_.machine.log_start(),
                  .records_max = context_.options.clean_step_records,
                  .rows_void = context_.machine.keys()->is_void(),
                  .clean_point = clean.clean_point(),
                  .kept_begin = {},
                  .kept_mark = {}};
  if (clean.last()) {
    call.kept_begin = clean.last()->begin;
    call.kept_ended_ms = clean.last()->ended_ms;
    const Cleaning::Mark* mark = clean.last()->MarkFor(Next());
    if (mark != nullptr) call.kept_mark = mark->index;
  }
  busy_ = true;
  look_ = context_.machine.keys()->BeginLook();
  const Surroundings& around = context_.around;
  around.readers.Post(Job{.cleaner = this,
                          .alive = alive_,
                          .term = context_.machine.leadership().term,
                          .call = call,
                          .log = &around.log,
                          .executor = &around.executor});
}

void Cleaner::OnGathered(Term term, const Status& status, const Gathered& gathered) {
  busy_ = false;
  KeyIndex& keys = *context_.machine.keys();
  const KeyIndex::Look look = *std::exchange(look_, std::nullopt);
  const bool led = context_.MayServe().ok() && context_.machine.leadership().term == term;
  // Records that are proposed and not applied yet count, too.
  if (!led || !status.ok() || !unapplied_.Read(context_)) {
    keys.EndLook(look);
    if (!led || status.ok()) return Rest();
    if (status.reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(status);
    return Fail(status);
  }
  const CleanState& clean = context_.machine.clean();
  place_in_ = clean.running()->begin;
  place_of_ = gathered.to;
  place_ = gathered.place;
  if (gathered.to == Next()) {  // among much that is new it found nothing old
    keys.EndLook(look);
    return Step();
  }
  const int64_t now_ms = context_.around.clock.WallMillis();
  KeptHeader header;
  header.pass = clean.running()->begin;
  header.from = Next();
  header.to = gathered.to;
  header.forgotten = gathered.trimmed;
  KeptWriter writer;
  for (const Gathered::Record& record : gathered.records) {
    const KeyPlace* newest = record.record.key ? unapplied_.Find(*record.record.key) : nullptr;
    if (newest == nullptr && record.record.key) newest = keys.Find(*record.record.key);
    if (newest != nullptr && newest->offset > record.offset) continue;
    const bool was_clean = !record.record.has_value && record.deleted_since_ms != kDeletedNow;
    if (was_clean && record.deleted_since_ms + context_.config.tombstone_retention_ms <= now_ms) {
      ++header.forgotten;
      header.forgotten_end = std::max(header.forgotten_end, record.offset + 1);
      header.forgotten_since_ms = std::max(header.forgotten_since_ms, record.deleted_since_ms);
      continue;
    }
    writer.Add(record.record, record.origin, record.offset, record.deleted_since_ms);
  }
  keys.EndLook(look);
  Bytes payload = std::move(writer).Finish(header);
  if (survey_) return AddToSurvey(gathered.to, payload.size());
  counters_.records += gathered.looked;
  Propose(storage::EntryKind::kData, std::move(payload));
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

void Cleaner::Propose(storage::EntryKind kind, Bytes payload) {
  const raft::Proposal proposal{.kind = kind, .payload = std::move(payload)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, 0, *this);
  busy_ = index.ok();
  if (!index.ok()) Rest();
}

void Cleaner::OnProposal(uint64_t /*token*/, const Status& status, const storage::EntryHeader& header) {
  busy_ = false;
  if (!status.ok()) return Rest();
  obstacle_ = {};
  counters_.written_bytes += header.payload_bytes;
}

}  // namespace flotilla::partition
