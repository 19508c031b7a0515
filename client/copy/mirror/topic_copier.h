// Keeps one copy in step with its origin: its partitions and settings, a job for each partition, its holes and its lag.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/engine.h"
#include "client/copy/mirror/offset_sync.h"
#include "client/copy/mirror/site.h"

namespace flotilla::copy {

struct CopiedAmount {
  int64_t offsets = 0;
  uint64_t records = 0;
  uint64_t bytes = 0;
};

// Serves one mode epoch of one sink topic.
class TopicCopier {
 public:
  // `link`, `engine` and `copied` outlive it. It adds to `copied`. `last` is the stored report, or an empty one.
  TopicCopier(const Link& link, Engine& engine, CopiedAmount& copied, v1::Topic copy, const TopicStatus& last, bool skips_losses);
  ~TopicCopier();
  TopicCopier(const TopicCopier&) = delete;
  TopicCopier& operator=(const TopicCopier&) = delete;

  bool Serves(const v1::Topic& listed) const;
  // One round. Afterwards topic() may have a hole that stops it. Running jobs continue after an error.
  Error Round(const SourceTopic& source, const std::vector<v1::CopyHole>& inherited, const v1::Topic& listed);
  // Stores the holes, and logs them.
  Error RecordHoles(const std::vector<v1::CopyHole>& holes, bool compacted);
  void StopJobs();

  const v1::Topic& topic() const { return topic_; }
  // The losses at which partitions wait. They are not stored, because the source may still get the records.
  std::vector<v1::CopyHole> PendingHoles() const;
  // Absent: the last round could not read the source's high watermarks, or the topic is stopped.
  std::optional<CopyPosition> position() const;
  // Sets the offsets, the lag and the times. `current`: the last round has just ended.
  void Describe(bool current, CopyStatus* status) const;

 private:
  struct PartitionJob {
    std::optional<JobId> id;
    int64_t read_since_ms = 0;
    bool compacted = false;
    v1::CopyHole skipped;  // the last that the job has found, and that is stored; a long list of holes merges it with others
    std::optional<v1::CopyHole> pending;
    MonotonicTime retry_at;  // with `pending`
    JobProgress progress;
  };
  struct Watermarks {
    int64_t time_ms = 0;
    ByPartition ends;
  };

  Error FollowSettings(const SourceTopic& source);
  Error FollowHoles(const std::vector<v1::CopyHole>& inherited);
  void ReadProgress();
  Error EndFinishedJobs(bool compacted, Error* failure);
  Error ReadSinkEnds();
  Error StoreReadSince(const SourceTopic& source);
  Error CheckSource(const SourceTopic& source);
  Result<std::vector<v1::CopyHole>> FindLostRecords(const SourceTopic& source);
  bool MayHaveMissedKafkaTombstones(const SourceTopic& source, const Watermarks& now) const;
  Error StartJobs(const SourceTopic& source);
  // `ends_`, with 0 for a partition whose last record is not compared with the source's yet.
  ByPartition CheckedEnds() const;
  void AdvanceCaughtUp();
  void RemoveJob(PartitionJob& job);
  bool stopped() const { return FindStoppingHole(topic_.copy()) != nullptr; }

  const Link& link_;
  Engine& engine_;
  CopiedAmount& copied_;
  const bool skips_losses_;
  v1::Topic topic_;
  std::optional<SourceTopic> followed_;
  int64_t followed_config_version_ = 0;
  bool start_offsets_applied_ = false;
  bool read_since_is_of_this_round_ = false;

  std::vector<PartitionJob> jobs_;
  std::vector<v1::CopyHole> pending_at_source_;
  ByPartition ends_;
  ByPartition last_append_times_ms_;
  ByPartition harmless_recovery_times_ms_;
  std::vector<std::string> inherited_config_;

  Watermarks latest_;
  ByPartition source_stable_ends_;
  bool latest_is_of_this_round_ = false;
  std::deque<Watermarks> unreached_;  // oldest first
  Watermarks caught_up_;
  bool has_started_jobs_ = false;
};

}  // namespace flotilla::copy
