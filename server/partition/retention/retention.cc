#include "server/partition/retention/retention.h"

#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <limits>

namespace flotilla::partition {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// The tolerated clock skew. Records are retained this much longer.
constexpr int64_t kClockToleranceMillis = 2000;
// Neighbouring time index entries span this fraction of the retention. When a span starts to expire, sampling refines it down to this
// spacing:
constexpr int64_t kTimeIndexEntriesPerLog = 64;
constexpr int64_t kCloseMillis = 40'000;
// The interval between trims. Each costs an entry, and a log truncation on every replica.
constexpr Duration kEvery = seconds(15);
constexpr Duration kEveryMin = milliseconds(500);
// Log entries that are sampled between two time index entries. Two rounds are precise enough for a week's retention.
constexpr uint64_t kSamples = 16;
// Small, because a batch usually follows a gap at once.
constexpr size_t kGapSkipReadBytes = 16 * limits::kKiB;
constexpr int64_t kHourMillis = int64_t{60} * 60 * 1000;

bool IsOldByAppendTime(int64_t appended_ms, int64_t retention_ms, const RetentionTime& now) {
  return appended_ms > now.doubtful_until_ms && now.wall_ms - appended_ms - kClockToleranceMillis >= retention_ms;
}

// Whether all records before the time index entry have expired.
bool IsOld(const TimeIndexEntry& mark, int64_t retention_ms, const RetentionTime& now) {
  if (retention_ms < 0) return false;
  return (now.monotonic - mark.seen) / milliseconds(1) >= retention_ms || IsOldByAppendTime(mark.appended_ms, retention_ms, now);
}

// Log order is time order. A record that seems older than its predecessors had a slow clock, unless they had a fast one.
int64_t AppendedBehind(const TimeIndexEntry& before, int64_t appended_ms, int64_t now_ms) {
  return appended_ms < before.appended_ms && before.appended_ms <= now_ms ? before.appended_ms : appended_ms;
}

// The same rule among batches that were applied together, as in a copy or a replica that catches up. During a replay, the latest append
// time is that of a batch that is not applied yet.
int64_t NewestAppendMs(const PartitionMachine& machine, int64_t now_ms) {
  const int64_t latest_ms = machine.producers().time_ms();
  return machine.replaying() || latest_ms > now_ms ? machine.last_append_ms() : latest_ms;
}

// The entry at `index`. A gap has no append time, so the next batch is returned for it.
std::optional<storage::Entry> ReadSampledEntry(const storage::LogReader& log, GroupId group, LogIndex index) {
  Result<std::vector<storage::Entry>> read = log.Read(group, index, index + 1, {.bytes = 1, .entries = 1});
  if (!read.ok() || read->empty()) return std::nullopt;
  if (read->front().header.kind != storage::EntryKind::kGap) return read->front();
  const Result<storage::LogBounds> bounds = log.Bounds(group);
  while (bounds.ok() && read->back().index() < bounds->last_index()) {
    read = log.Read(group, read->back().index() + 1, bounds->last_index() + 1, {.bytes = kGapSkipReadBytes});
    if (!read.ok() || read->empty()) break;
    const auto batch = std::find_if(read->begin(), read->end(), [](const storage::Entry& entry) { return entry.header.has_records(); });
    if (batch != read->end()) return *batch;
  }
  return std::nullopt;
}

}  // namespace

RetentionVerdict JudgeRetention(const TimeIndex& marks, const PartitionConfig& config, const RetentionTime& now) {
  const int64_t retention_ms = config.retention_ms;
  const uint64_t limit = config.retention_bytes < 0 ? std::numeric_limits<uint64_t>::max() : static_cast<uint64_t>(config.retention_bytes);
  const uint64_t above = marks.bytes() - std::min(marks.bytes(), limit);
  TimeIndexEntry before = marks.start();
  for (size_t position = 0; position < marks.marks().size(); ++position) {
    const TimeIndexEntry& mark = marks.marks()[position];
    const uint64_t with_it = mark.bytes - marks.start().bytes;
    if (IsOld(mark, retention_ms, now) || (with_it <= above && above != 0)) {
      before = mark;
      continue;
    }
    const bool holds_old =
        retention_ms >= 0 && IsOldByAppendTime(before.appended_ms, retention_ms, now) &&
        mark.appended_ms - before.appended_ms > std::clamp<int64_t>(retention_ms / kTimeIndexEntriesPerLog, 1, kCloseMillis);
    const uint64_t little = limit / kTimeIndexEntriesPerLog + 1;
    const uint64_t without_it = before.bytes - marks.start().bytes;
    const bool holds_too_much = above > without_it + little && mark.bytes - before.bytes > little;
    return {.log_start = before.end, .sample_at = holds_old || holds_too_much ? std::optional(position) : std::nullopt};
  }
  return {.log_start = before.end};
}

// --- Maintaining the time index

void Retention::Begin() {
  begun_ = true;
  const PartitionMachine& machine = context_.machine;
  const MonotonicTime now = context_.around.clock.Now();
  marks_ = TimeIndex({.end = machine.log_start(), .bytes = 0, .appended_ms = kNoTimestamp, .seen = now});
  // The records from before the opening are not in the time index yet, and their size is unknown.
  measured_ = machine.counted_from() <= machine.log_start();
  counted_from_ = machine.counted_from();
  if (machine.has_compaction_state()) {
    const uint64_t bytes = machine.compaction().compacted().bytes() + machine.compaction().new_bytes();
    bytes_before_ = bytes - std::min(bytes, machine.applied_bytes());
    return;
  }
  if (!measured_) marks_.Reach({machine.counted_from(), 0, machine.producers().time_ms(), now}, spacing());
}

// When compaction is disabled, the time index restarts: its old sizes include replaced records.
void Retention::FollowCompactionState() {
  const PartitionMachine& machine = context_.machine;
  if (!machine.compaction().compacted().empty()) {
    // May wrap around: applied_bytes() is added again.
    uncompacted_ = {.from = machine.compaction().compaction_point(),
                    .bytes_before = machine.compaction().new_bytes() - machine.applied_bytes()};
    return;
  }
  if (!uncompacted_) return;
  const MonotonicTime now = context_.around.clock.Now();
  marks_ = TimeIndex({.end = uncompacted_->from, .bytes = 0, .appended_ms = kNoTimestamp, .seen = now});
  bytes_before_ = uncompacted_->bytes_before;
  marks_.Reach({machine.high_watermark(), bytes_before_ + machine.applied_bytes(), machine.producers().time_ms(), now}, spacing());
  measured_ = true;
  oldest_seen_of_.reset();
  uncompacted_.reset();
}

void Retention::Advance() {
  const PartitionMachine& machine = context_.machine;
  if (!begun_) Begin();
  // A snapshot has brought evicted records that were never applied here.
  if (machine.manifest().used() && machine.counted_from() != counted_from_) {
    Begin();
    bytes_before_ = 0 - machine.applied_bytes();  // wraps around: applied_bytes() is added again
    oldest_seen_of_.reset();
    unmeasured_end_.reset();
  }
  FollowCompactionState();
  marks_.Trim(machine.log_start());
  if (front_ && !IsCurrent(*front_)) {
    front_.reset();
    Hurry();
  }
  // A gap expires with the batch after it. So a committed offset in a gap stays in range while there is a record to read.
  if (machine.batches_end() <= marks_.end().end) return;
  if (marks_.empty()) Hurry();  // the oldest record must be sampled
  const Clock& clock = context_.around.clock;
  // In a compacted partition, a snapshot moves the end past retained records that were never applied here as new records.
  const int64_t newest_ms = machine.has_compaction_state() ? machine.compaction().time_ms() : NewestAppendMs(machine, clock.WallMillis());
  const int64_t appended_ms = AppendedBehind(marks_.end(), newest_ms, clock.WallMillis());
  marks_.Reach({machine.batches_end(), bytes_before_ + machine.applied_bytes(), appended_ms, clock.Now()}, spacing());
}

TimeIndex::Spacing Retention::spacing() const {
  const PartitionConfig& config = context_.config;
  TimeIndex::Spacing spacing{.time = std::chrono::hours(1), .bytes = std::numeric_limits<uint64_t>::max()};
  if (config.retention_ms >= 0) spacing.time = milliseconds(std::min(config.retention_ms / kTimeIndexEntriesPerLog, kHourMillis));
  if (config.retention_bytes >= 0) spacing.bytes = static_cast<uint64_t>(config.retention_bytes / kTimeIndexEntriesPerLog);
  return spacing;
}

// --- Expiry

Duration Retention::interval() const {
  const int64_t retention_ms = context_.config.retention_ms;
  if (retention_ms < 0 || retention_ms > kEvery / milliseconds(1) * 16) return kEvery;
  return std::max<Duration>(milliseconds(retention_ms / 16), kEveryMin);
}

RetentionTime Retention::now() const {
  const Surroundings& around = context_.around;
  return {.monotonic = around.clock.Now(),
          .wall_ms = around.clock.WallMillis(),
          .doubtful_until_ms = around.witness == nullptr ? kNoTimestamp : around.witness->DoubtfulUntilMs()};
}

void Retention::OnTick() {
  const MonotonicTime time = context_.around.clock.Now();
  if (busy_ || time < check_at_ || !begun_) return;
  // The settings apply to the log after the change: a size limit counts different records in a compacted partition.
  if (context_.KeyChangeDue()) return;
  // A trim may have been applied since the last call. Its records would look evicted, and the manifest does not have them.
  Advance();
  check_at_ = time + interval();
  const raft::StateMachine::Leadership& leadership = context_.machine.leadership();
  const bool leads = leadership.role == raft::Role::kLeader && leadership.surely && context_.machine.fault().ok();
  if (!leads || context_.config.shelved) return;
  if (context_.machine.has_compaction_state()) return CheckFront();
  if (marks_.empty()) return;
  const Offset local_start = context_.machine.local_start();
  const SampleRange oldest{
      .first = marks_.start().end, .end = marks_.marks().front().end, .entries = measured_ ? 1 : kSamples, .measure = !measured_};
  const bool knows_oldest = oldest_seen_of_ == oldest.first;
  if (!measured_ || (!knows_oldest && oldest.first >= local_start)) return Ask(oldest);
  if (oldest.first < local_start && (!knows_oldest || unmeasured_end_)) Survey(oldest);
  if (context_.config.retention_ms < 0 && context_.config.retention_bytes < 0) return;
  const RetentionVerdict verdict = JudgeRetention(marks_, context_.config, now());
  if (verdict.log_start > context_.machine.log_start()) return MoveStart(verdict.log_start);
  if (!verdict.sample_at || marks_.marks()[*verdict.sample_at].end == whole_) return;
  const SampleRange range{.first = verdict.log_start, .end = marks_.marks()[*verdict.sample_at].end, .entries = kSamples, .measure = false};
  range.first < local_start ? Survey(range) : Ask(range);
}

Offset Retention::EndOfOlderThan(int64_t age_ms) const { return JudgeRetention(marks_, {.retention_ms = age_ms}, now()).log_start; }

void Retention::MoveStart(Offset expired_end) {
  const Offset log_start = std::min(expired_end, context_.machine.last_stable_offset());
  if (log_start <= context_.machine.log_start()) return;
  CHECK(!context_.config.shelved);  // a deleted topic can be undeleted with all its records
  CHECK(context_.machine.leadership().surely);
  const raft::Proposal proposal{.kind = storage::EntryKind::kTrim, .payload = EncodeTrim(log_start)};
  const Result<LogIndex> index = context_.handle.Propose(proposal, 0, *this);
  busy_ = index.ok();
  VLOG(1) << "retention group=" << context_.around.group << " log_start=" << log_start << " status=" << index.status();
}

void Retention::OnProposal(uint64_t /*token*/, const Status& status, const storage::EntryHeader& /*header*/) {
  busy_ = false;
  if (status.ok()) Hurry();  // more may have expired in ranges not sampled yet
}

// --- Sampling

struct Retention::Seen {
  Retention* retention;
  std::weak_ptr<bool> alive;
  SampleRange range;
  EntrySamples samples;

  void operator()() const {
    if (!alive.expired()) retention->OnSeen(range, samples);
  }
};

struct Retention::Job {
  Retention* retention;  // not dereferenced on the reader thread
  std::weak_ptr<bool> alive;
  SampleRange range;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(Seen{.retention = retention, .alive = alive, .range = range, .samples = Sample(*log, group, range)});
  }
};

void Retention::Ask(const SampleRange& range) {
  busy_ = true;
  const Surroundings& around = context_.around;
  around.readers.Post(
      Job{.retention = this, .alive = alive_, .range = range, .group = around.group, .log = &around.log, .executor = &around.executor});
}

// An unreadable entry is skipped. It is sampled again when it matters, and fetches report the error.
Retention::EntrySamples Retention::Sample(const storage::LogReader& log, GroupId group, const SampleRange& range) {
  EntrySamples samples;
  if (range.measure) {
    const Result<uint64_t> bytes = log.ApproximateBytes(group);
    if (bytes.ok()) samples.log_bytes = *bytes;
  }
  const Result<storage::EntryHeader> first = log.FindOffset(group, range.first);
  const Result<storage::EntryHeader> last = log.FindOffset(group, range.end - 1);
  if (!first.ok() || !last.ok()) return samples;
  const uint64_t entries = last->index - first->index + 1;
  const uint64_t sample_count = std::min(range.entries, entries);
  double bytes = 0;
  for (uint64_t i = 0; i < sample_count; ++i) {
    const LogIndex index = first->index + entries * i / sample_count;
    const std::optional<storage::Entry> read = ReadSampledEntry(log, group, index);
    if (!read || read->header.kind != storage::EntryKind::kData) continue;
    const storage::Entry& entry = *read;
    const Result<BatchHeader> header = DecodeBatchHeader(entry.payload.view());
    if (!header.ok()) continue;
    const double own = static_cast<double>(entry.payload.size() * sample_count) / static_cast<double>(entries);
    samples.entries.push_back({.end = entry.header.end_offset(), .appended_ms = header->append_timestamp_ms, .share = bytes + own});
    bytes += static_cast<double>(entry.payload.size());  // represents the entries up to the next sample
  }
  for (EntrySample& sample : samples.entries) sample.share /= std::max(bytes, 1.0);
  return samples;
}

void Retention::OnSeen(const SampleRange& range, const EntrySamples& samples) {
  busy_ = false;
  if (range.measure && !measured_) {
    measured_ = true;
    const uint64_t counted = marks_.bytes();
    const uint64_t uncounted = samples.log_bytes - std::min(samples.log_bytes, counted);
    bytes_before_ += uncounted;
    marks_.AddBefore(uncounted);
    if (const tier::Boundary& local_start = context_.machine.manifest().local_start(); marks_.start().end < local_start.offset) {
      const uint64_t counted_evicted = counted - std::min(counted, samples.log_bytes);
      unmeasured_end_ = local_start.bytes_before - std::min(local_start.bytes_before, counted_evicted);
      Hurry();
    }
  }
  const std::vector<TimeIndexEntry>& marks = marks_.marks();
  const auto at = std::find_if(marks.begin(), marks.end(), [&range](const TimeIndexEntry& mark) { return mark.end == range.end; });
  // The log has moved on since, or these entries are gone.
  if (at == marks.end() || samples.entries.empty()) return;
  const auto position = static_cast<size_t>(at - marks.begin());
  if (position == 0 && range.first == marks_.start().end) {
    marks_.BeginAt(samples.entries.front().appended_ms);
    oldest_seen_of_ = range.first;
  }
  const uint64_t from = position == 0 ? marks_.start().bytes : marks[position - 1].bytes;
  const auto bytes = static_cast<double>(at->bytes - from);
  std::vector<TimeIndexEntry> between;
  TimeIndexEntry before = position == 0 ? marks_.start() : marks[position - 1];
  for (const EntrySample& sample : samples.entries) {
    const int64_t appended_ms = AppendedBehind(before, sample.appended_ms, context_.around.clock.WallMillis());
    before = {sample.end, from + static_cast<uint64_t>(sample.share * bytes), appended_ms, at->seen};
    between.push_back(before);
  }
  const bool split = range.entries > 1 && marks_.Split(position, between);
  if (range.entries > 1 && !split) whole_ = range.end;
  Hurry();
}

// --- Evicted records

void Retention::Survey(const SampleRange& range) {
  const Result<tier::PartitionObjects> objects = context_.Objects();
  if (surveying_ || !objects.ok()) return;
  surveying_ = true;
  context_.around.remote->Maintain(
      SurveyJob{.objects = *objects, .references = context_.machine.manifest().references(), .first = range.first, .end = range.end},
      WhileAlive(alive_, std::bind_front(&Retention::OnSurveyed, this, range)));
}

void Retention::OnSurveyed(const SampleRange& range, const Result<SurveyJob::Outcome>& survey) {
  surveying_ = false;
  const std::vector<TimeIndexEntry>& marks = marks_.marks();
  const auto at = std::ranges::find(marks, range.end, &TimeIndexEntry::end);
  if (!survey.ok() || at == marks.end()) return;
  TimeIndexEntry before = at == marks.begin() ? marks_.start() : *std::prev(at);
  if (before.end != range.first) return;
  // Of a block that is partly trimmed nothing counts, so that the size is never overestimated.
  const tier::Extent& block = survey->first_block;
  const uint64_t origin = block.first == range.first ? block.bytes_before : block.bytes_end();
  if (at == marks.begin()) {
    const uint64_t end = std::exchange(unmeasured_end_, std::nullopt).value_or(0);
    bytes_before_ += end - std::min(end, origin);
    marks_.AddBefore(end - std::min(end, origin));
    marks_.BeginAt(block.first_append_ms);
    oldest_seen_of_ = range.first;
    before = marks_.start();
  }
  const uint64_t from = before.bytes;
  std::vector<TimeIndexEntry> between;
  for (const tier::Extent& sample : survey->samples) {
    const int64_t appended_ms = AppendedBehind(before, sample.last_append_ms, context_.around.clock.WallMillis());
    before = {sample.end, from + sample.bytes_end() - origin, appended_ms, at->seen};
    between.push_back(before);
  }
  if (!marks_.Split(static_cast<size_t>(at - marks.begin()), between)) whole_ = range.end;
  Hurry();
}

// --- Compacted partitions

struct Retention::FrontSeen {
  Retention* retention;
  std::weak_ptr<bool> alive;
  PartitionConfig config;  // the settings that the scan used
  LogIndex last;
  Result<LogFront> front;

  void operator()() const {
    if (!alive.expired()) retention->OnFront(*this);
  }
};

struct Retention::FrontJob {
  FrontSeen seen;
  FrontRule rule;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() {
    seen.front = AdvanceFront(*seen.front, rule, *log);
    executor->Post(std::move(seen));
  }
};

void Retention::CheckFront() {
  const PartitionMachine& machine = context_.machine;
  const PartitionConfig& config = context_.config;
  if (config.retention_ms < 0 && config.retention_bytes < 0 && machine.log_start() == Offset{}) return;
  // A trim that failed is decided again.
  const bool plain = machine.key_mode().off();
  const CompactedSegments& compacted = machine.compaction().compacted();
  if (!front_ || front_->expired_end > machine.log_start() || (plain && front_->next >= compacted.end())) front_ = FrontOf(compacted);
  front_->position = std::max(front_->position, machine.anchor() + 1);  // the log may have been trimmed before compaction was enabled
  const RetentionTime time = now();
  // The time index shows which records this replica has had for long enough. Its sizes include replaced records, so they are not used.
  const Offset old_end = JudgeRetention(marks_, {.retention_ms = config.retention_ms}, time).log_start;
  const Surroundings& around = context_.around;
  // In the middle of a compaction a key may be in two segments, and must not count twice.
  const int64_t retention_bytes = plain || compacted.settled() ? config.retention_bytes : -1;
  const FrontRule rule{.group = around.group,
                       .last = std::min(machine.applied(), context_.handle.stable()),
                       .log_start = std::max(machine.log_start(), old_end),
                       .doubtful_until_ms = time.doubtful_until_ms,
                       .old_until_ms = config.retention_ms < 0 ? kNoTimestamp : time.wall_ms - kClockToleranceMillis - config.retention_ms,
                       .retention_bytes = retention_bytes,
                       .plain_bytes = plain ? std::optional(machine.compaction().new_bytes()) : std::nullopt};
  busy_ = true;
  around.readers.Post(FrontJob{.seen = {.retention = this, .alive = alive_, .config = config, .last = rule.last, .front = *front_},
                               .rule = rule,
                               .log = &around.log,
                               .executor = &around.executor});
}

void Retention::OnFront(const FrontSeen& seen) {
  busy_ = false;
  const PartitionConfig& config = context_.config;
  const bool same_rule = seen.config.retention_ms == config.retention_ms && seen.config.retention_bytes == config.retention_bytes &&
                         seen.config.key_epoch == config.key_epoch;
  if (!seen.front.ok() || !same_rule || !context_.MayServe().ok()) return;
  const LogFront& front = *seen.front;
  if (IsCurrent(front)) front_ = front;
  if (front.expired_end > context_.machine.log_start()) return MoveStart(front.expired_end);
  if (front.oldest_append_ms) {
    marks_.BeginAt(*front.oldest_append_ms);
    oldest_seen_of_ = marks_.start().end;
  } else if (front.position <= seen.last) {
    Hurry();
  }
}

bool Retention::IsCurrent(const LogFront& front) const {
  const CompactedSegments& compacted = context_.machine.compaction().compacted();
  return front.compacted.revision() == compacted.revision() && front.compacted.settled() == compacted.settled();
}

uint64_t Retention::trimmed_bytes() const {
  const PartitionMachine& machine = context_.machine;
  return front_ && IsCurrent(*front_) && front_->expired_end <= machine.log_start() ? front_->expired_bytes : 0;
}

// --- Forecasts

Retention::Outlook Retention::outlook() const {
  Outlook outlook;
  if (marks_.empty() || oldest_seen_of_ != marks_.start().end) return outlook;
  outlook.oldest_append_ms = marks_.start().appended_ms;
  const int64_t retention_ms = context_.config.retention_ms;
  if (retention_ms < 0 || retention_ms > std::numeric_limits<int64_t>::max() - outlook.oldest_append_ms) return outlook;
  outlook.next_expiry_ms = outlook.oldest_append_ms + retention_ms;
  outlook.next_expiry_bytes = marks_.BytesUntil(outlook.oldest_append_ms + kHourMillis);
  if (front_)
    outlook.next_expiry_bytes = std::min(outlook.next_expiry_bytes, front_->compacted.bytes() + context_.machine.compaction().new_bytes());
  return outlook;
}

uint64_t Retention::BytesExpiringWithin(int64_t within_ms) const {
  const int64_t retention_ms = context_.config.retention_ms;
  if (retention_ms < 0 || marks_.empty() || oldest_seen_of_ != marks_.start().end) return 0;
  return marks_.BytesUntil(context_.around.clock.WallMillis() + within_ms - retention_ms);
}

}  // namespace flotilla::partition
