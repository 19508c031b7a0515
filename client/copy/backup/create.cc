#include "client/copy/backup/create.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "client/copy/backup/backup_plan.h"
#include "client/copy/backup/backup_reader.h"
#include "client/copy/backup/backup_writer.h"
#include "client/copy/backup/checkpoints.h"
#include "client/copy/backup/coordinator_backup.h"
#include "client/copy/backup/errors.h"
#include "client/copy/backup/store_lock.h"
#include "client/copy/holes.h"
#include "client/copy/patterns.h"
#include "client/copy/queue_state.h"
#include "storage/base/coding.h"
#include "storage/tls/digests.h"

namespace flotilla::copy {
namespace {

// How often one backup starts a topic again in full.
constexpr int kBackupRestartsMax = 3;
// How often it moves the end of a compacted topic. Each pass is shorter, so compaction is less and less likely to overtake it.
constexpr int kBackupExtensionsMax = 8;
// What a backup that is killed has to copy again.
constexpr Duration kBackupCheckpointInterval = std::chrono::minutes(1);

struct TopicBackup {
  enum class State : uint8_t { kCopying, kRestart, kDone, kDeleted };

  LiveTopic live;
  backup::v1::Topic entry = {};
  std::vector<int64_t> pass_first_offsets = {};  // by partition: the offsets that this pass copies
  std::vector<int64_t> pass_stop_offsets = {};
  State state = State::kCopying;
  int restarts = 0;
  int extensions = 0;
};

bool BackupHasGapFrom(const backup::v1::Partition& partition, int64_t offset) {
  return std::any_of(partition.blocks().begin(), partition.blocks().end(), [offset](const BlockRef& block) {
    return block.first_offset() >= offset && block.record_count() < block.end_offset() - block.first_offset();
  });
}

DivergenceCheck DivergenceCheckOf(const backup::v1::Topic& topic, const backup::v1::Partition& partition) {
  DivergenceCheck check{.compacted = BackupTopicHasPolicy(topic, "compact")};
  if (partition.last_append_time_ms() == 0) return check;
  check.last_record = RecordMark{.offset = partition.last_record_offset(), .append_timestamp_ms = partition.last_append_time_ms()};
  return check;
}

bool IsTimeout(const Error& error) {
  return error.code() == client::ErrorCode::kUnavailable || error.code() == client::ErrorCode::kDeadlineExceeded;
}

class BackupCreator {
 public:
  BackupCreator(Source& source, ObjectStore& store, const Clock& clock, const CreateBackupOptions& options, const BackupObserver& observer)
      : source_(source),
        store_(store),
        clock_(clock),
        options_(options),
        observer_(observer),
        lock_(store, clock, StoreLock::Kind::kCreate),
        files_(store, manifest_, options.file_bytes),
        coordinators_(source, store, options, observer, manifest_, files_, [this] { return KeepGoing(); }) {}

  Result<BackupSummary> Run() {
    // The order matters. A worker's outputs precede its committed offset, so they are below the high watermarks that are read later.
    for (const auto step :
         {&BackupCreator::SetRecipients, &BackupCreator::Begin, &BackupCreator::FindReusableBackups, &BackupCreator::SelectTopics,
          &BackupCreator::ReadCoordinators, &BackupCreator::WriteAccess, &BackupCreator::ReadEndOffsets, &BackupCreator::WriteQueues,
          &BackupCreator::ContinueEarlierBackups, &BackupCreator::CopyRecords, &BackupCreator::KeepUnavailablePartitions,
          &BackupCreator::CheckRecoveries, &BackupCreator::WriteManifest}) {
      if (Error error = (this->*step)(); !error.ok()) return error;
    }
    DeleteCheckpoints(store_);
    return SummarizeBackup(manifest_);
  }

 private:
  using State = TopicBackup::State;

  Error SetRecipients() {
    if (std::ssize(options_.recipients) > kBackupRecipientsMax) {
      return InvalidBackupArgument("a backup is encrypted to at most " + std::to_string(kBackupRecipientsMax) + " public keys");
    }
    for (const std::string& recipient : options_.recipients) {
      if (const Error error = CheckPublicKey(recipient); !error.ok()) return error.Prefixed("a recipient");
      manifest_.add_recipients(recipient);
    }
    return {};
  }

  Error Begin() {
    manifest_.set_format(IsEncrypted(manifest_) ? kEncryptedBackupFormat : kBackupFormat);
    manifest_.set_start_time_ms(clock_.WallMillis());
    manifest_.set_id(MakeBackupId(manifest_.start_time_ms(), GetLittle<uint32_t>(tls::SecretBytes(sizeof(uint32_t)).data())));
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string cluster_id, source_.ClusterId());
    manifest_.set_cluster_id(cluster_id);
    if (Error error = lock_.Acquire(); !error.ok()) return error;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(BackupCatalog catalog, ReadBackupCatalog(store_));
    for (const DamagedManifest& damaged : catalog.damaged) observer_.on_notice("warning: " + std::string(damaged.error.message()));
    earlier_ = std::move(catalog.backups);
    for (const BackupSummary& other : earlier_) {
      if (other.cluster_id == cluster_id) continue;
      return BackupError(client::ErrorCode::kFailedPrecondition, "OTHER_CLUSTER",
                         "this location has backups of cluster " + other.cluster_id + ", and this is cluster " + cluster_id +
                             "; use another directory or prefix");
    }
    manifest_.set_sequence(earlier_.empty() ? 1 : earlier_.back().sequence + 1);
    return {};
  }

  // All blocks of a backup have the same recipients. So each recipient can read all of it, and a removed recipient none of it.
  Error FindReusableBackups() {
    checkpoint_ = ReadCheckpoint(store_, manifest_);
    const auto is_encrypted = [](const BackupSummary& summary) { return !summary.recipients.empty(); };
    if (!IsEncrypted(manifest_) && (std::ranges::any_of(earlier_, is_encrypted) || (checkpoint_ && IsEncrypted(*checkpoint_)))) {
      return BackupError(client::ErrorCode::kFailedPrecondition, "ENCRYPTION_REQUIRED",
                         "this location has encrypted backups; add --encrypt-to, or use another directory or prefix");
    }
    if (checkpoint_ && !std::ranges::equal(checkpoint_->recipients(), options_.recipients)) checkpoint_.reset();
    for (const BackupSummary& summary : earlier_) {
      if (std::ranges::equal(summary.recipients, options_.recipients)) reusable_.push_back(summary);
      else reusable_.clear();
    }
    if (IsEncrypted(manifest_) && !checkpoint_ && std::ranges::none_of(earlier_, is_encrypted)) {
      if (Error error = WarnOfUnfinishedBackups(); !error.ok()) return error;
    }
    if (earlier_.empty() || !reusable_.empty()) return {};
    observer_.on_notice(is_encrypted(earlier_.back())
                            ? "warning: the previous backup is encrypted to other keys, so this is a full backup"
                            : "warning: the previous backup is not encrypted, so this is a full backup; prune the unencrypted backups");
    return {};
  }

  // Before the first encrypted backup. `prune` keeps the files of an interrupted run for a week, and `list` does not show them.
  Error WarnOfUnfinishedBackups() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store_));
    std::set<std::string> ids;
    for (const auto& [name, size] : sizes) ids.insert(IdOfDataFileName(name).value_or(""));
    for (const BackupSummary& summary : earlier_) ids.erase(summary.id);
    ids.erase("");
    for (const std::string& id : ids) {
      observer_.on_notice("warning: data/" + id +
                          " may have unencrypted records of an interrupted or pruned backup; delete it once no unencrypted backup is left");
    }
    return {};
  }

  Error KeepGoing() {
    if (Error error = observer_.CheckInterrupt(); !error.ok()) return error;
    return lock_.Renew();
  }

  Result<std::vector<TopicKey>> ListTopicKeys(const std::vector<std::string>& patterns) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<SourceTopic> listed, source_.ListTopics(patterns));
    std::vector<TopicKey> keys;
    keys.reserve(listed.size());
    for (const SourceTopic& topic : listed) keys.push_back(topic.key);
    return keys;
  }

  Error AwaitPendingOffsets() {
    Error error = AwaitCommitMarkers(options_.list_committing, clock_, options_.limits.wait, [this](Duration pause) {
      std::this_thread::sleep_for(pause);
      return KeepGoing();
    });
    if (error.reason() != "OPEN_TRANSACTIONS" || !FindMoreLeaderless()) return error;
    // No marker reaches a leaderless partition. The backup is incomplete anyway, and older offsets only repeat work.
    if (std::ranges::none_of(first_listed_, [this](const TopicKey& key) { return leaderless_.contains(key.id); })) return error;
    observer_.on_notice("warning: " + std::string(error.message()));
    return {};
  }

  // A partition stays skipped if it gets a leader again. So one timeout serves all topics.
  bool FindMoreLeaderless() {
    const Result<LeaderlessPartitions> listed = options_.list_leaderless();
    if (!listed.ok()) return false;
    const LeaderlessPartitions before = leaderless_;
    for (const auto& [id, partitions] : *listed) leaderless_[id].insert(partitions.begin(), partitions.end());
    return leaderless_ != before;
  }

  void SkipLeaderless(TopicBackup& topic) const {
    SourceTopic& source = topic.live.topic;
    const auto found = leaderless_.find(source.key.id);
    if (found != leaderless_.end()) source.skipped_partitions = {found->second.begin(), found->second.lower_bound(source.partition_count)};
  }

  // Repeats `step` after a timeout, if it can skip more partitions then.
  Error WithoutLeaderless(Error (BackupCreator::*step)(TopicBackup&), TopicBackup& topic) {
    while (true) {
      const Error error = (this->*step)(topic);
      if (!IsTimeout(error) || !FindMoreLeaderless()) return ForgiveDeletion(topic, error);
    }
  }

  Error SelectTopics() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<TopicKey> keys, ListTopicKeys(options_.topics));
    if (const std::string pattern = FindUnmatchedPattern(options_.topics, keys); !pattern.empty()) {
      return BackupError(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, "no topic matches '" + pattern + "'");
    }
    first_listed_ = keys;
    return CheckNoTopicIsHidden();
  }

  // Each listing asks all coordinators, so one without a leader fails them all.
  Error ReadCoordinators() {
    Error error = AwaitPendingOffsets();
    if (error.ok()) error = coordinators_.Read(first_listed_, earlier_.empty() || options_.full ? "" : earlier_.back().id);
    if (IsTimeout(error)) FindMoreLeaderless();
    if (!IsTimeout(error) || !leaderless_.contains(kCoordinatorsTopic)) return error;
    for (const int32_t index : leaderless_.at(kCoordinatorsTopic)) manifest_.add_unavailable_coordinators(index);
    coordinators_.Discard();
    return {};
  }

  // After the records, which show whether the previous backup's offsets still mean the same records.
  Error KeepCoordinatorState() {
    if (manifest_.unavailable_coordinators().empty() || earlier_.empty()) return {};
    if (reusable_.empty()) {
      coordinators_.WarnOfLostState("it is not encrypted to the same keys");
      return {};
    }
    return coordinators_.KeepPrevious(earlier_.back().id, [this](const backup::v1::Topic& base) {
      const auto found = topics_.find({.name = base.name(), .id = base.topic_id()});
      if (found == topics_.end() || found->second.state == State::kDeleted) return false;
      if (found->second.restarts == 0 && WhyFullBackup(base, found->second.live).empty()) return true;
      observer_.on_notice("warning: topic " + base.name() + " does not continue the previous backup, so it has no offsets or queues");
      return false;
    });
  }

  // A user that has lost a grant does not see the topic at all.
  Error CheckNoTopicIsHidden() {
    if (earlier_.empty()) return {};
    std::set<std::string> listed;
    for (const TopicKey& key : first_listed_) listed.insert(key.name);
    for (const TopicKey& key : earlier_.back().topics) {
      if (listed.contains(key.name) || !MatchesAny(options_.topics, key.name)) continue;
      const Error error = source_.ConfirmDeleted(key.name);
      if (!error.ok())
        return error.Prefixed("topic " + key.name + " is in the previous backup; restore the grant, or select others with --topics");
    }
    return {};
  }

  // After ReadEndOffsets, which also finds a dead-letter topic that is newer than the first listing.
  Error WriteQueues() {
    CopiedQueueTopics copied;
    for (const auto& [key, topic] : topics_) {
      if (topic.state != State::kDeleted) copied[key.name] = {};
    }
    // A state has only the names of topics. That of a topic which was created again may be the earlier topic's.
    for (const TopicKey& key : first_listed_) {
      if (!topics_.contains(key)) copied.erase(key.name);
    }
    return coordinators_.WriteQueues(copied);
  }

  Error WriteAccess() {
    if (!options_.access) return {};
    const Result<AccessExport> exported = source_.ExportAccess("");
    if (!exported.ok()) return exported.error().Prefixed("cannot export users and grants");
    backup::v1::Access subjects;
    for (const v1::ExportedSubject& subject : exported->subjects) *subjects.add_subjects() = subject;
    for (const std::string& rule : exported->certificate_rules) subjects.add_certificate_rules(rule);
    return files_.Append(subjects, manifest_.add_access());
  }

  // Lists the topics again: a worker's outputs may be in a topic or a partition that is newer than the first listing.
  Error ReadEndOffsets() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(RecoveryTimes recoveries, options_.list_recoveries());
    recoveries_ = std::move(recoveries);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<SourceTopic> listed, source_.ListTopics(options_.topics));
    for (const SourceTopic& found : listed) {
      TopicBackup& topic = topics_[found.key];
      topic.live.topic = found;
      if (Error error = WithoutLeaderless(&BackupCreator::StartInFull, topic); !error.ok()) return error;
      if (Error error = KeepGoing(); !error.ok()) return error;
    }
    return {};
  }

  Error StartInFull(TopicBackup& topic) {
    SkipLeaderless(topic);
    LiveTopic& live = topic.live;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::vector<PartitionOffsets> offsets, source_.ListOffsets(live.topic));
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::vector<int64_t> read_since, source_.ReadSince(live.topic));
    live.offsets = std::move(offsets);
    live.read_since_ms = std::move(read_since);
    live.recovery_time_ms.clear();
    topic.pass_stop_offsets.clear();
    const std::map<int32_t, int64_t>& recovered = recoveries_[live.topic.key.id];
    for (int32_t partition = 0; partition < live.topic.partition_count; ++partition) {
      live.recovery_time_ms.push_back(recovered.contains(partition) ? recovered.at(partition) : 0);
      topic.pass_stop_offsets.push_back(live.offsets[static_cast<size_t>(partition)].high_watermark);
    }
    topic.entry = StartTopicBackup(nullptr, live, clock_.WallMillis());
    topic.state = State::kCopying;
    return {};
  }

  // Returns `error`, unless the reason is that the topic was deleted. Then the backup goes on without it.
  Error ForgiveDeletion(TopicBackup& topic, const Error& error) {
    const TopicKey& key = topic.live.topic.key;
    if (error.reason() == client::reasons::kTopicNotFound) {
      const Result<std::vector<TopicKey>> keys = ListTopicKeys({key.name});
      if (keys.ok() && std::count(keys->begin(), keys->end(), key) == 0) {
        observer_.on_notice("warning: topic " + key.name + " was deleted during the backup, and is not in it");
        topic.state = State::kDeleted;
        return {};
      }
    }
    return error.Prefixed("topic " + key.name);
  }

  // Each topic continues the newest backup that has it with all its files.
  Error ContinueEarlierBackups() {
    const std::optional<Manifest> checkpoint = std::exchange(checkpoint_, std::nullopt);
    if (options_.full || (reusable_.empty() && !checkpoint)) return {};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store_));
    std::map<TopicKey, TopicBackup*> undecided;
    for (auto& [key, topic] : topics_) {
      if (topic.state == State::kCopying) undecided[key] = &topic;
    }
    const auto continue_from = [&](const Manifest& earlier) {
      const auto first_file = static_cast<uint32_t>(manifest_.files_size());
      manifest_.mutable_files()->MergeFrom(earlier.files());
      for (const backup::v1::Topic& base : earlier.topics()) {
        const auto found = undecided.find({.name = base.name(), .id = base.topic_id()});
        if (found != undecided.end() && DecideOnBase(*found->second, base, first_file, sizes)) undecided.erase(found);
      }
    };
    if (checkpoint) {
      observer_.on_notice("continuing the unfinished backup " + checkpoint->id());
      continue_from(*checkpoint);
    }
    const auto is_undecided = [&undecided](const TopicKey& key) { return undecided.contains(key); };
    for (auto summary = reusable_.rbegin(); summary != reusable_.rend(); ++summary) {
      if (std::none_of(summary->topics.begin(), summary->topics.end(), is_undecided)) continue;
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Manifest earlier, ReadManifest(store_, summary->id));
      continue_from(earlier);
    }
    return {};
  }

  // False: an older backup may serve. The files of `base` are in the new manifest from `first_file` on.
  bool DecideOnBase(TopicBackup& topic, const backup::v1::Topic& base, uint32_t first_file, const DataFileSizes& sizes) {
    if (const std::string why = WhyFullBackup(base, topic.live); !why.empty()) {
      observer_.on_notice("topic " + base.name() + " is backed up in full: " + why);
      return true;
    }
    backup::v1::Topic entry = StartTopicBackup(&base, topic.live, clock_.WallMillis());
    for (backup::v1::Partition& partition : *entry.mutable_partitions()) {
      for (BlockRef& block : *partition.mutable_blocks()) {
        block.set_file(first_file + block.file());
        const Error error = CheckDataFileListed(sizes, manifest_.files(static_cast<int>(block.file())));
        if (error.ok()) continue;
        observer_.on_notice("warning: " + std::string(error.message()) + "; its records of topic " + base.name() + " are backed up again");
        return false;
      }
    }
    topic.entry = std::move(entry);
    return true;
  }

  Error CopyRecords() {
    const auto is_copying = [](const auto& entry) { return entry.second.state == State::kCopying; };
    while (std::any_of(topics_.begin(), topics_.end(), is_copying)) {
      if (Error error = CopyPass(); !error.ok()) return error;
      for (auto& [key, topic] : topics_) {
        if (topic.state != State::kCopying && topic.state != State::kRestart) continue;
        const auto step = topic.state == State::kRestart ? &BackupCreator::StartInFull : &BackupCreator::ExtendOrFinish;
        if (Error error = WithoutLeaderless(step, topic); !error.ok()) return error;
      }
    }
    if (Error error = KeepCoordinatorState(); !error.ok()) return error;
    return files_.Finish();
  }

  Error CopyPass() {
    const std::unique_ptr<Reader> reader = source_.NewReader();
    BackupWriter writer(files_, options_.block_bytes);
    JobRunner runner(*reader, writer, clock_, options_.limits, progress_);
    for (auto& [key, topic] : topics_) {
      if (topic.state != State::kCopying) continue;
      topic.pass_first_offsets.clear();
      for (int32_t index = 0; index < topic.entry.partitions_size(); ++index) {
        backup::v1::Partition* partition = topic.entry.mutable_partitions(index);
        topic.pass_first_offsets.push_back(partition->end_offset());
        if (topic.live.topic.skipped_partitions.contains(index)) continue;
        writer.AddPartition(key, index, partition);
        runner.Start({.from = {.topic = key, .partition = index, .read_since_ms = partition->read_since_ms()},
                      .to = {.topic = key, .partition = index},
                      .stop_offset = topic.pass_stop_offsets[static_cast<size_t>(index)],
                      .check = DivergenceCheckOf(topic.entry, *partition)},
                     partition->end_offset());
      }
    }
    Error error = RunJobs(runner, writer);
    if (error.ok()) return writer.Flush();
    if (progress_.bytes > 0 && SaveProgress(writer).ok()) observer_.on_notice("the next backup reuses what this one has copied");
    return error;
  }

  Error SaveProgress(BackupWriter& writer) {
    if (Error error = writer.Flush(); !error.ok()) return error;
    if (Error error = files_.Finish(); !error.ok()) return error;
    Manifest checkpoint = manifest_;
    for (const auto& [key, topic] : topics_) {
      const bool usable = topic.state == State::kCopying || topic.state == State::kDone;
      if (usable && topic.live.topic.skipped_partitions.empty()) *checkpoint.add_topics() = topic.entry;
    }
    return WriteCheckpoint(store_, std::move(checkpoint));
  }

  Error RunJobs(JobRunner& runner, BackupWriter& writer) {
    for (MonotonicTime saved_at = clock_.Now(); !runner.done();) {
      if (Error error = KeepGoing(); !error.ok()) return error;
      if (clock_.Now() - saved_at >= kBackupCheckpointInterval) {
        if (Error error = SaveProgress(writer); !error.ok()) return error;
        saved_at = clock_.Now();
      }
      const Result<std::optional<JobRunner::Stopped>> stopped = runner.Run();
      if (!stopped.ok() && RemoveLeaderlessJobs(runner)) continue;
      if (!stopped.ok()) {
        if (runner.HasErrors()) return stopped.error();
        return BackupError(stopped.error().code(), stopped.error().reason(),
                           std::string(stopped.error().message()) + "\na backup waits for open transactions: `flotilla transaction list`");
      }
      if (Error error = stopped->has_value() ? HandleStop(runner, **stopped) : Error(); !error.ok()) return error;
      observer_.on_progress(progress_);
    }
    return {};
  }

  bool RemoveLeaderlessJobs(JobRunner& runner) {
    FindMoreLeaderless();
    return runner.RemoveIf([this](const ReadFrom& from) {
      const bool leaderless = leaderless_.contains(from.topic.id) && leaderless_.at(from.topic.id).contains(from.partition);
      if (leaderless) topics_.at(from.topic).live.topic.skipped_partitions.insert(from.partition);
      return leaderless;
    });
  }

  Error HandleStop(JobRunner& runner, const JobRunner::Stopped& stopped) {
    const TopicKey& key = stopped.job.from.topic;
    TopicBackup& topic = topics_.at(key);
    const v1::CopyHole& hole = stopped.progress.hole;
    if (stopped.progress.state == JobState::kHole && hole.kind() == v1::COPY_HOLE_KIND_TRIMMED) {
      SkipTrimmed(runner, topic, stopped.job, hole.end_offset());
      return {};
    }
    if (stopped.progress.state == JobState::kHole && IsLoss(hole)) {
      Job job = stopped.job;
      job.skip_from_offset = hole.first_offset();
      job.skip_to_offset = std::min(hole.end_offset(), *job.stop_offset);
      job.check.reset();
      *topic.entry.add_holes() = MakeHole(hole.kind(), job.from.partition, job.skip_from_offset, job.skip_to_offset, clock_.WallMillis());
      runner.Start(job, job.skip_from_offset);
      return {};
    }
    runner.RemoveIf([&key](const ReadFrom& from) { return from.topic == key; });
    if (stopped.progress.state == JobState::kFailed) return ForgiveDeletion(topic, stopped.progress.error);
    const std::string why = hole.kind() == v1::COPY_HOLE_KIND_MISSED_TOMBSTONES ? "compaction removed tombstones before they were backed up"
                                                                                : "it no longer has records that were backed up";
    if (++topic.restarts > kBackupRestartsMax) {
      return BackupError(client::ErrorCode::kAborted, "BACKUP_OVERTAKEN",
                         "topic " + key.name + " was started " + std::to_string(topic.restarts) + " times, and each time " + why +
                             "; raise its tombstone_retention_ms, or --rate");
    }
    observer_.on_notice("topic " + key.name + " is backed up in full: " + why);
    topic.state = State::kRestart;
    return {};
  }

  void SkipTrimmed(JobRunner& runner, TopicBackup& topic, Job job, int64_t log_start_offset) {
    backup::v1::Partition* partition = topic.entry.mutable_partitions(job.from.partition);
    job.skip_to_offset = std::min(log_start_offset, *job.stop_offset);
    int64_t first_offset = partition->end_offset();
    if (BackupTopicHasPolicy(topic.entry, "compact")) {  // the hole may have the tombstones of the earlier records
      first_offset = partition->start_offset();
      partition->set_start_offset(job.skip_to_offset);
    }
    *topic.entry.add_holes() =
        MakeHole(v1::COPY_HOLE_KIND_TRIMMED, job.from.partition, first_offset, job.skip_to_offset, clock_.WallMillis());
    runner.Start(job, partition->end_offset());
  }

  // Compaction may have removed a record before it was read, because its key has a newer record beyond the stop offset. The backup would
  // lack the key. So a compacted partition that had a gap in this pass is copied on to its last stable offset.
  Error ExtendOrFinish(TopicBackup& topic) {
    topic.state = State::kDone;
    if (!BackupTopicHasPolicy(topic.entry, "compact") || ++topic.extensions > kBackupExtensionsMax) return {};
    SkipLeaderless(topic);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<PartitionOffsets> offsets, source_.ListOffsets(topic.live.topic));
    for (size_t i = 0; i < topic.pass_stop_offsets.size(); ++i) {
      const int64_t stable = offsets[i].last_stable_offset;
      if (stable <= topic.pass_stop_offsets[i]) continue;
      if (!BackupHasGapFrom(topic.entry.partitions(static_cast<int>(i)), topic.pass_first_offsets[i])) continue;
      topic.pass_stop_offsets[i] = stable;
      topic.state = State::kCopying;
    }
    return {};
  }

  // Each gets what the newest backup with all its files has of it, unless this backup has copied further.
  Error KeepUnavailablePartitions() {
    std::map<TopicKey, std::set<int32_t>> undecided;
    for (const auto& [key, topic] : topics_) {
      if (!topic.live.topic.skipped_partitions.empty()) undecided[key] = topic.live.topic.skipped_partitions;
    }
    if (undecided.empty()) return {};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store_));
    const auto is_undecided = [&undecided](const TopicKey& key) { return undecided.contains(key) && !undecided.at(key).empty(); };
    for (auto summary = reusable_.rbegin(); summary != reusable_.rend(); ++summary) {
      if (std::ranges::none_of(summary->topics, is_undecided)) continue;
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Manifest earlier, ReadManifest(store_, summary->id));
      const auto first_file = static_cast<uint32_t>(manifest_.files_size());
      manifest_.mutable_files()->MergeFrom(earlier.files());
      for (const backup::v1::Topic& base : earlier.topics()) {
        const TopicKey key{.name = base.name(), .id = base.topic_id()};
        std::erase_if(undecided[key], [&](int32_t index) { return KeepPartition(topics_.at(key), base, index, first_file, sizes); });
      }
    }
    return {};
  }

  // False: an older backup may serve.
  bool KeepPartition(TopicBackup& topic, const backup::v1::Topic& base, int32_t index, uint32_t first_file, const DataFileSizes& sizes) {
    if (index >= base.partitions_size() || base.partitions(index).end_offset() < topic.entry.partitions(index).end_offset()) return true;
    for (const BlockRef& block : base.partitions(index).blocks()) {
      if (!CheckDataFileListed(sizes, manifest_.files(static_cast<int>(first_file + block.file()))).ok()) return false;
    }
    KeepBackupPartition(base, index, first_file, &topic.entry);
    return true;
  }

  Error CheckRecoveries() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(RecoveryTimes now, options_.list_recoveries());
    for (const auto& [key, topic] : topics_) {
      if (!now.contains(key.id) || now.at(key.id) == recoveries_[key.id]) continue;
      return BackupError(client::ErrorCode::kAborted, "BACKUP_OVERTAKEN",
                         "topic " + key.name + " had an unsafe recovery during the backup; run the backup again");
    }
    return {};
  }

  Error WriteManifest() {
    for (auto& [key, topic] : topics_) {
      if (topic.state == State::kDeleted) continue;
      for (const backup::v1::CommittedOffset& offset : coordinators_.OffsetsOf(key)) *topic.entry.add_offsets() = offset;
      for (const int32_t index : topic.live.topic.skipped_partitions) topic.entry.mutable_partitions(index)->set_unavailable(true);
      *manifest_.add_topics() = std::move(topic.entry);
    }
    DropUnusedBlocks(&manifest_);
    manifest_.set_end_time_ms(clock_.WallMillis());
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes content, EncodeManifest(manifest_));
    // Never report a backup that a restore would reject.
    if (const Result<Manifest> decoded = DecodeManifest(manifest_.id(), content); !decoded.ok()) return decoded.error();
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store_));
    for (const backup::v1::File& file : manifest_.files()) {
      if (Error error = CheckDataFileListed(sizes, file); !error.ok()) return error;
    }
    if (Error error = KeepGoing(); !error.ok()) return error;
    return store_.Put(ManifestName(manifest_.id()), content);
  }

  Source& source_;
  ObjectStore& store_;
  const Clock& clock_;
  const CreateBackupOptions& options_;
  const BackupObserver& observer_;
  StoreLock lock_;
  Manifest manifest_;
  DataFileWriter files_;
  CoordinatorBackup coordinators_;
  std::vector<BackupSummary> earlier_;
  std::vector<BackupSummary> reusable_;  // those of `earlier_` since the recipients last changed
  std::optional<Manifest> checkpoint_;
  RecoveryTimes recoveries_;
  LeaderlessPartitions leaderless_;
  std::vector<TopicKey> first_listed_;
  std::map<TopicKey, TopicBackup> topics_;
  BackupProgress progress_;
};

}  // namespace

Result<BackupSummary> CreateBackup(Source& source, ObjectStore& store, const Clock& clock, const CreateBackupOptions& options,
                                   const BackupObserver& observer) {
  return BackupCreator(source, store, clock, options, observer).Run();
}

}  // namespace flotilla::copy
