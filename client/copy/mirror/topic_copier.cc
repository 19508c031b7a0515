#include "client/copy/mirror/topic_copier.h"

#include <algorithm>
#include <utility>

#include "client/copy/holes.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

// Beyond this many, every second sample is dropped: the caught-up time gets coarser, and stays a lower bound.
constexpr size_t kUnreachedWatermarksMax = 64;
// The caught-up time of a healthy mirror is up to two rounds old, which must not count as missed tombstones.
constexpr int64_t kKafkaTombstoneGraceMs = 90'000;
// Kafka keeps a record as long as the newest one of its segment. So in a copy, retention must not count from a much older timestamp.
constexpr int64_t kKafkaAppendAgeMsMax = 3'600'000;
// Each attempt may download a damaged object again.
constexpr Duration kPendingHoleRetryAfter = std::chrono::seconds(5);

std::optional<int64_t> NumericSetting(const SourceTopic& topic, const std::string& name) {
  const auto setting = topic.config.find(name);
  return setting == topic.config.end() ? std::nullopt : ParseNumber<int64_t>(setting->second);
}

int64_t AppendAgeMaxOf(const SourceTopic& topic) {
  const int64_t retention_ms = NumericSetting(topic, "retention_ms").value_or(-1);
  return retention_ms < 0 ? 0 : std::clamp<int64_t>(retention_ms / 10, 1, kKafkaAppendAgeMsMax);
}

}  // namespace

TopicCopier::TopicCopier(const Link& link, Engine& engine, CopiedAmount& copied, v1::Topic copy, const TopicStatus& last, bool skips_losses)
    : link_(link),
      engine_(engine),
      copied_(copied),
      skips_losses_(skips_losses),
      topic_(std::move(copy)),
      harmless_recovery_times_ms_(ToVector(last.harmless_recovery_times_ms())),
      inherited_config_(last.inherited_config().begin(), last.inherited_config().end()),
      latest_{.time_ms = last.source_time_ms(), .ends = ToVector(last.source_end_offsets())},
      caught_up_{.time_ms = last.caught_up_time_ms(), .ends = {}} {}

TopicCopier::~TopicCopier() { StopJobs(); }

bool TopicCopier::Serves(const v1::Topic& listed) const {
  return KeyOf(listed) == KeyOf(topic_) && listed.mode_epoch() == topic_.mode_epoch();
}

Error TopicCopier::Round(const SourceTopic& source, const std::vector<v1::CopyHole>& inherited, const v1::Topic& listed) {
  latest_is_of_this_round_ = false;
  read_since_is_of_this_round_ = false;
  inherited_config_ = source.inherited_config;
  pending_at_source_ = source.pending_holes;
  if (listed.mode_version() >= topic_.mode_version()) topic_ = listed;
  ReadProgress();
  Error failure;
  if (Error error = EndFinishedJobs(IsCompacted(source), &failure); !error.ok()) return error;
  if (Error error = FollowHoles(inherited); !error.ok()) return error;
  if (!stopped()) {
    // A setting that the sink rejects must not keep records from being copied.
    if (Error error = FollowSettings(source); failure.ok()) failure = error;
    jobs_.resize(std::max(jobs_.size(), static_cast<size_t>(std::min(source.partition_count, topic_.partition_count()))));
    if (Error error = ReadSinkEnds(); !error.ok()) return error.Prefixed("destination");
    if (Error error = StoreReadSince(source); !error.ok()) return error;
    if (Error error = CheckSource(source); !error.ok()) return error;
  }
  if (stopped()) {
    StopJobs();
    // Status and a promotion still need to know how much is missing.
    const int64_t now_ms = link_.host.clock.WallMillis();
    if (const auto offsets = link_.source.ListOffsets(source); offsets.ok())
      latest_ = {.time_ms = now_ms, .ends = HighWatermarks(*offsets)};
    return {};
  }
  if (Error error = StartJobs(source); !error.ok()) return error;
  ReadProgress();
  AdvanceCaughtUp();
  for (size_t i = 0; i < jobs_.size() && failure.ok(); ++i) {
    const Error& error = jobs_[i].progress.error;
    if (error.reason() == "OFFSET_MISMATCH") continue;  // another mirror was faster
    if (!error.ok() && ValueAt(ends_, i) < ValueAt(latest_.ends, i)) failure = error.Prefixed("partition " + std::to_string(i));
  }
  return failure;
}

Error TopicCopier::FollowSettings(const SourceTopic& source) {
  const bool unchanged = followed_ && followed_->config == source.config && followed_config_version_ == topic_.config_version();
  if (unchanged && topic_.partition_count() >= source.partition_count) return {};
  const auto followed = link_.sink_site.sink().Follow(topic_, source);
  if (!followed.ok()) return followed.error().Prefixed("following partitions and settings");
  if (!Serves(*followed)) return MirrorRefusal("MODE_CHANGED", "the mode of the copy has changed");
  if (followed->partition_count() > topic_.partition_count()) {
    link_.host.log("added partitions topic=" + source.key.name + " partitions=" + std::to_string(followed->partition_count()));
  }
  topic_ = *followed;
  followed_ = source;
  followed_config_version_ = topic_.config_version();
  return {};
}

Error TopicCopier::FollowHoles(const std::vector<v1::CopyHole>& inherited) {
  if (v1::CopyInfo info = topic_.copy(); !InheritHoles(inherited, &info)) return {};
  const auto changed = link_.sink_site.SetMode(topic_, v1::TOPIC_MODE_COPY, [&](v1::CopyInfo* info) { InheritHoles(inherited, info); });
  if (!changed.ok()) return changed.error().Prefixed("storing the source's holes");
  topic_ = *changed;
  return {};
}

std::vector<v1::CopyHole> TopicCopier::PendingHoles() const {
  std::vector<v1::CopyHole> holes;
  for (const PartitionJob& job : jobs_) {
    if (job.pending) holes.push_back(*job.pending);
  }
  for (const v1::CopyHole& hole : pending_at_source_) {
    if (!IsAccepted(topic_.copy(), hole)) holes.push_back(hole);
  }
  return holes;
}

void TopicCopier::ReadProgress() {
  for (size_t i = 0; i < jobs_.size(); ++i) {
    PartitionJob& job = jobs_[i];
    if (!job.id) continue;
    JobProgress progress = engine_.Progress(*job.id);
    copied_.records += progress.records - job.progress.records;
    copied_.bytes += progress.bytes - job.progress.bytes;
    const int64_t end = progress.end_offset.value_or(ends_[i]);  // it falls after an unsafe recovery of the sink
    copied_.offsets += std::max<int64_t>(0, end - ends_[i]);
    ends_[i] = end;
    if (job.pending && end > job.pending->first_offset()) job.pending.reset();
    last_append_times_ms_[i] = std::max(last_append_times_ms_[i], progress.append_timestamp_ms);
    job.progress = std::move(progress);
  }
}

// A job with a hole is kept until the hole is stored.
Error TopicCopier::EndFinishedJobs(bool compacted, Error* failure) {
  std::vector<v1::CopyHole> holes;
  for (size_t i = 0; i < jobs_.size(); ++i) {
    PartitionJob& job = jobs_[i];
    if (!job.id || job.progress.state != JobState::kHole) continue;
    v1::CopyHole& hole = job.progress.hole;
    hole.set_partition(static_cast<int32_t>(i));
    job.pending = IsLoss(hole) && !skips_losses_ ? std::optional(hole) : std::nullopt;
    job.retry_at = link_.host.clock.Now() + kPendingHoleRetryAfter;
    if (!job.pending) holes.push_back(hole);
  }
  if (Error error = RecordHoles(holes, compacted); !error.ok()) return error;
  for (size_t i = 0; i < jobs_.size(); ++i) {
    PartitionJob& job = jobs_[i];
    if (!job.id || job.progress.state == JobState::kRunning) continue;
    if (job.progress.state == JobState::kFailed) *failure = job.progress.error.Prefixed("partition " + std::to_string(i));
    else if (IsSkippable(job.progress.hole) && !job.pending) job.skipped = job.progress.hole;
    RemoveJob(job);
  }
  return {};
}

Error TopicCopier::RecordHoles(const std::vector<v1::CopyHole>& holes, bool compacted) {
  if (holes.empty()) return {};
  std::vector<v1::CopyHole> dated = holes;
  for (v1::CopyHole& hole : dated) hole.set_time_ms(link_.host.clock.WallMillis());
  const auto changed = link_.sink_site.SetMode(topic_, v1::TOPIC_MODE_COPY, [&](v1::CopyInfo* info) {
    for (const v1::CopyHole& hole : dated) AddFoundHole(hole, compacted, info);
  });
  if (!changed.ok()) return changed.error().Prefixed("storing a hole (" + DescribeHole(dated.front()) + ")");
  topic_ = *changed;
  for (const v1::CopyHole& hole : dated) {
    // The other kinds stop the topic, which is logged with its state.
    if (IsSkippable(hole)) link_.host.log("hole topic=" + topic_.topic().name() + ": " + DescribeHole(hole));
  }
  return {};
}

// Running jobs report their ends, so the sink is asked only before a job starts.
Error TopicCopier::ReadSinkEnds() {
  if (std::all_of(jobs_.begin(), jobs_.end(), [](const PartitionJob& job) { return job.id.has_value(); })) return {};
  Sink& sink = link_.sink_site.sink();
  if (!start_offsets_applied_) {
    if (Error error = sink.ApplyStartOffsets(topic_); !error.ok()) return error;
    start_offsets_applied_ = true;
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto offsets, sink.ListOffsets(topic_));
  const ByPartition ends = HighWatermarks(offsets);
  ends_.resize(std::max(jobs_.size(), ends.size()));
  last_append_times_ms_.resize(jobs_.size());
  for (size_t i = 0; i < ends_.size(); ++i) ends_[i] = ValueAt(ends, i);
  if (!has_started_jobs_) caught_up_.ends = ends_;
  return {};
}

// For Kafka it is the time at which the read began, and only MayHaveMissedKafkaTombstones uses it.
Error TopicCopier::StoreReadSince(const SourceTopic& source) {
  ByPartition stored = ToVector(topic_.copy().read_since_ms());
  stored.resize(jobs_.size());
  if (!IsCompacted(source) || std::find(stored.begin(), stored.end(), 0) == stored.end()) return {};
  Result<ByPartition> fresh = ByPartition(jobs_.size(), link_.host.clock.WallMillis());
  if (link_.source_site != nullptr) fresh = link_.source.ReadSince(source);
  if (!fresh.ok()) return fresh.error().Prefixed("source");
  const auto changed =
      link_.sink_site.SetMode(topic_, v1::TOPIC_MODE_COPY, [&](v1::CopyInfo* info) { FillReadSince(*fresh, ends_, info); });
  if (!changed.ok()) return changed.error().Prefixed("destination");
  topic_ = *changed;
  read_since_is_of_this_round_ = true;
  return {};
}

// `ends_` was read before the source's high watermarks, so it exceeds them only if the source has lost records.
Error TopicCopier::CheckSource(const SourceTopic& source) {
  Watermarks now{.time_ms = link_.host.clock.WallMillis(), .ends = {}};
  const auto offsets = link_.source.ListOffsets(source);
  if (!offsets.ok()) return offsets.error().Prefixed("source");
  now.ends = HighWatermarks(*offsets);
  // A store lags its cluster, from which the copy may have been made.
  if (link_.from_store() && OffsetsBehind(now.ends, ends_) > 0) {
    return MirrorRefusal("COPY_AHEAD", "the copy has records that the object store lacks; " +
                                           (source.pending_holes.empty() ? "it continues when they are uploaded"
                                                                         : DescribeHole(source.pending_holes.front())));
  }
  source_stable_ends_.clear();
  for (const PartitionOffsets& partition : *offsets) source_stable_ends_.push_back(partition.last_stable_offset);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto holes, FindLostRecords(source));
  if (holes.empty()) holes = HolesBetween(v1::COPY_HOLE_KIND_DIVERGED, now.ends, ends_, now.time_ms);
  if (holes.empty() && MayHaveMissedKafkaTombstones(source, now)) {
    v1::CopyHole& hole = holes.emplace_back();
    hole.set_kind(v1::COPY_HOLE_KIND_MISSED_TOMBSTONES);
    hole.set_partition(-1);
  }
  if (!holes.empty()) StopJobs();
  if (Error error = RecordHoles(holes, IsCompacted(source)); !error.ok()) return error;
  latest_ = std::move(now);
  latest_is_of_this_round_ = true;
  return {};
}

// An unsafe recovery of the source reuses offsets. That is harmless if the copy had not reached them, or has the new records there.
Result<std::vector<v1::CopyHole>> TopicCopier::FindLostRecords(const SourceTopic& source) {
  std::vector<v1::CopyHole> holes;
  if (link_.source_site == nullptr) return holes;
  const auto partitions = link_.source_site->ListPartitions(source.key);
  if (!partitions.ok()) return partitions.error().Prefixed("source");
  for (const v1::PartitionDetails& details : *partitions) {
    const int32_t partition = details.partition().partition();
    const auto i = static_cast<size_t>(partition);
    const v1::UnsafeRecovery& recovery = details.unsafe_recovery();
    if (i >= jobs_.size() || recovery.time_ms() <= std::max(topic_.copy().start_time_ms(), ValueAt(harmless_recovery_times_ms_, i)))
      continue;
    RemoveJob(jobs_[i]);  // it may hold lost records that it has not written yet
    const auto offsets = link_.sink_site.sink().ListOffsets(topic_);
    if (!offsets.ok()) return offsets.error().Prefixed("destination");
    const int64_t end = ValueAt(HighWatermarks(*offsets), i);
    Result<int64_t> appended_ms = recovery.time_ms();
    if (end > recovery.lost_from_offset())
      appended_ms = link_.sink_site.AppendTimeAt(KeyOf(topic_), partition, recovery.lost_from_offset());
    if (!appended_ms.ok()) return appended_ms.error().Prefixed("destination");
    if (*appended_ms >= recovery.time_ms()) {
      harmless_recovery_times_ms_.resize(std::max(harmless_recovery_times_ms_.size(), i + 1));
      harmless_recovery_times_ms_[i] = recovery.time_ms();
      continue;
    }
    v1::CopyHole& hole = holes.emplace_back();
    hole.set_kind(v1::COPY_HOLE_KIND_DIVERGED);
    hole.set_partition(partition);
    hole.set_first_offset(recovery.lost_from_offset());
    hole.set_end_offset(end);
  }
  return holes;
}

// Kafka does not report removed tombstones. It may have removed one that was written after the copy last caught up.
bool TopicCopier::MayHaveMissedKafkaTombstones(const SourceTopic& source, const Watermarks& now) const {
  const std::optional<int64_t> retention_ms = NumericSetting(source, "tombstone_retention_ms");
  const auto& read_since = topic_.copy().read_since_ms();
  if (link_.source_site != nullptr || !IsCompacted(source) || !retention_ms || read_since.empty()) return false;
  const bool has_records = OffsetsBehind(ToVector(topic_.copy().start_offsets()), ends_) > 0;
  const int64_t since_ms = std::max(caught_up_.time_ms, *std::min_element(read_since.begin(), read_since.end()));
  const bool just_accepted = read_since_is_of_this_round_ && since_ms > caught_up_.time_ms;
  const int64_t behind_ms = now.time_ms - since_ms - (has_started_jobs_ ? kKafkaTombstoneGraceMs : 0);
  return has_records && !just_accepted && behind_ms > *retention_ms && OffsetsBehind(caught_up_.ends, now.ends) > 0;
}

Error TopicCopier::StartJobs(const SourceTopic& source) {
  const ByPartition read_since = link_.source_site != nullptr ? ToVector(topic_.copy().read_since_ms()) : ByPartition();
  for (size_t i = 0; i < jobs_.size(); ++i) {
    PartitionJob& job = jobs_[i];
    const auto partition = static_cast<int32_t>(i);
    if (job.read_since_ms != ValueAt(read_since, i) || job.compacted != IsCompacted(source)) RemoveJob(job);
    if (job.pending && IsAccepted(topic_.copy(), *job.pending)) {
      RemoveJob(job);
      job.skipped = *std::exchange(job.pending, std::nullopt);
    }
    if (job.id || (job.pending && link_.host.clock.Now() < job.retry_at)) continue;
    job.compacted = IsCompacted(source);
    DivergenceCheck check{.by_content = link_.source_site == nullptr, .compacted = job.compacted};
    if (ends_[i] > 0) {
      const auto last = link_.sink_site.sink().LastRecord(topic_, partition);
      if (!last.ok()) return last.error().Prefixed("destination");
      check.last_record = *last;
      last_append_times_ms_[i] = last->value_or(RecordMark()).append_timestamp_ms;
    }
    job.read_since_ms = ValueAt(read_since, i);
    // Only what the source has just reported is skipped. A stored hole may be merged with others, or inherited.
    job.id = engine_.Start({.from = {.topic = source.key,
                                     .partition = partition,
                                     .read_since_ms = job.read_since_ms,
                                     .append_time_min_ms = last_append_times_ms_[i],
                                     .append_age_ms_max = AppendAgeMaxOf(source)},
                            .to = {.topic = KeyOf(topic_), .partition = partition, .mode_epoch = topic_.mode_epoch()},
                            .skip_from_offset = job.skipped.first_offset(),
                            .skip_to_offset = job.skipped.end_offset(),
                            .check = check});
  }
  has_started_jobs_ = true;
  return {};
}

ByPartition TopicCopier::CheckedEnds() const {
  ByPartition ends = ends_;
  for (size_t i = 0; i < std::min(jobs_.size(), ends.size()); ++i) ends[i] = jobs_[i].progress.checked ? ends[i] : 0;
  return ends;
}

void TopicCopier::AdvanceCaughtUp() {
  if (unreached_.size() == kUnreachedWatermarksMax) {
    for (size_t i = 1; i < kUnreachedWatermarksMax / 2; ++i) unreached_[i] = std::move(unreached_[2 * i]);
    unreached_.resize(kUnreachedWatermarksMax / 2);
  }
  unreached_.push_back(latest_);
  const ByPartition ends = CheckedEnds();
  while (!unreached_.empty() && OffsetsBehind(ends, unreached_.front().ends) == 0) {
    caught_up_ = std::move(unreached_.front());
    unreached_.pop_front();
  }
}

void TopicCopier::RemoveJob(PartitionJob& job) {
  if (job.id) engine_.Remove(*job.id);
  job.id.reset();
  job.progress = {};
}

void TopicCopier::StopJobs() {
  latest_is_of_this_round_ = false;
  ReadProgress();
  for (PartitionJob& job : jobs_) RemoveJob(job);
}

std::optional<CopyPosition> TopicCopier::position() const {
  if (!latest_is_of_this_round_ || stopped()) return std::nullopt;
  return CopyPosition{.incarnation = topic_.topic().topic_id() + "/" + std::to_string(topic_.mode_epoch()),
                      .ends = CheckedEnds(),
                      .source_ends = latest_.ends,
                      .source_stable_ends = source_stable_ends_};
}

void TopicCopier::Describe(bool current, CopyStatus* status) const {
  *status->mutable_copy() = topic_.copy();
  TopicStatus& report = *status->mutable_report();
  report.mutable_source_end_offsets()->Assign(latest_.ends.begin(), latest_.ends.end());
  report.set_source_time_ms(latest_.time_ms);
  report.set_caught_up_time_ms(caught_up_.time_ms);
  report.mutable_harmless_recovery_times_ms()->Assign(harmless_recovery_times_ms_.begin(), harmless_recovery_times_ms_.end());
  report.mutable_inherited_config()->Assign(inherited_config_.begin(), inherited_config_.end());
  for (const v1::CopyHole& hole : PendingHoles()) *report.add_pending_holes() = hole;
  report.set_from_store(link_.from_store());

  const int64_t now_ms = link_.host.clock.WallMillis();
  const int64_t start_time_ms = topic_.copy().start_time_ms();
  status->set_lag_ms(std::max<int64_t>(0, now_ms - std::max(caught_up_.time_ms, start_time_ms)));
  if (ends_.empty()) return;
  status->mutable_end_offsets()->Assign(ends_.begin(), ends_.end());
  status->set_lag_records(OffsetsBehind(ends_, latest_.ends));
  if (ClearUnknownLag(status)) return;
  if (!current || !latest_is_of_this_round_) return;
  status->set_lag_ms(LagMillis({.ends = ends_,
                                .source_ends = latest_.ends,
                                .last_append_times_ms = last_append_times_ms_,
                                .caught_up_time_ms = caught_up_.time_ms,
                                .start_time_ms = start_time_ms,
                                .now_ms = now_ms}));
}

}  // namespace flotilla::copy
