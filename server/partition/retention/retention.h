// Deletes the oldest records of a partition by the topic's retention time and size. The leader decides, and an entry moves the log start
// offset, as with Partition::Trim. So all replicas start at the same offset.
//
// A record's age has two sources, and either is enough. One is its append time, unless a clock was wrong (ClockWitness). The other is how
// long this replica has had the record by its monotonic clock, which never overestimates.
//
// A reader thread samples a few log entries between two time index entries at a time; the log is never scanned. In a compacted partition
// the oldest records are scanned instead (log_front.h). Evicted records are sampled from footers in the object store, and retention does
// not wait for that.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/partition/context.h"
#include "server/partition/retention/log_front.h"
#include "server/partition/retention/time_index.h"
#include "server/partition/tiering/tier_jobs.h"

namespace flotilla::partition {

struct RetentionTime {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
  int64_t doubtful_until_ms = kNoTimestamp;  // ClockWitness
};
struct RetentionVerdict {
  // The log start offset may advance to this offset.
  Offset log_start;
  // More records may have expired between this time index entry and its predecessor: sample that range.
  std::optional<size_t> sample_at = {};
};
// Decides which records have expired. Pure.
RetentionVerdict JudgeRetention(const TimeIndex& marks, const PartitionConfig& config, const RetentionTime& now);

class Retention final : private raft::ProposalSink {
 public:
  explicit Retention(Context& context) : context_(context), marks_(TimeIndexEntry{}), alive_(std::make_shared<bool>(true)) {}

  // Call when the high watermark or the log start offset may have moved.
  void Advance();
  void OnTick();
  // Checks at the next tick: the topic's settings changed, or the disk is nearly full.
  void Hurry() { check_at_ = {}; }
  // Whether only the next periodic check is pending.
  bool idle() const { return !busy_ && (!begun_ || check_at_ != MonotonicTime{}); }

  struct Outlook {
    int64_t oldest_append_ms = 0;    // 0: no record, or not known yet
    int64_t next_expiry_ms = 0;      // 0: nothing expires by age
    uint64_t next_expiry_bytes = 0;  // that expire then and within the next hour, approximately
  };
  // Valid only on the leader.
  Outlook outlook() const;
  // The approximate size of the current records that expire by age within this time.
  uint64_t BytesExpiringWithin(int64_t within_ms) const;
  // The end of the records that are known to be this old.
  Offset EndOfOlderThan(int64_t age_ms) const;
  // In a compacted partition: the space that trimmed records take until the next compaction, as far as the leader has counted.
  uint64_t trimmed_bytes() const;

 private:
  // One sampled log entry.
  struct EntrySample {
    Offset end;
    int64_t appended_ms = 0;
    double share = 0;  // of the bytes that were scanned, up to here
  };
  struct EntrySamples {
    std::vector<EntrySample> entries;
    uint64_t log_bytes = 0;
  };
  struct SampleRange {
    Offset first;
    Offset end;
    uint64_t entries = 0;
    bool measure = false;  // also measure the size of the log
  };
  struct Job;
  struct Seen;
  struct FrontJob;
  struct FrontSeen;
  static EntrySamples Sample(const storage::LogReader& log, GroupId group, const SampleRange& range);

  void Begin();
  void FollowCompactionState();
  // Whether `front` scans the current segments.
  bool IsCurrent(const LogFront& front) const;
  TimeIndex::Spacing spacing() const;
  Duration interval() const;
  RetentionTime now() const;
  void Ask(const SampleRange& range);
  void OnSeen(const SampleRange& range, const EntrySamples& samples);
  void Survey(const SampleRange& range);
  void OnSurveyed(const SampleRange& range, const Result<SurveyJob::Outcome>& survey);
  void CheckFront();
  void OnFront(const FrontSeen& seen);
  // Proposes a trim, at most to the last stable offset.
  void MoveStart(Offset expired_end);
  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

  Context& context_;
  TimeIndex marks_;
  std::shared_ptr<bool> alive_;
  bool begun_ = false;
  uint64_t bytes_before_ = 0;             // the size of the records that existed when this object was created
  bool measured_ = false;                 // whether `bytes_before_` is known
  std::optional<Offset> oldest_seen_of_;  // the log's start when its first record was scanned
  Offset whole_;                          // the end of a range that is a single batch, so sampling cannot refine it
  bool busy_ = false;                     // a sample or a trim is in flight
  MonotonicTime check_at_;
  Offset counted_from_;     // the machine's, when the time index began
  bool surveying_ = false;  // in the object store
  // While the size of the evicted records is missing from the time index: the Extent::bytes_before up to which it is missing.
  std::optional<uint64_t> unmeasured_end_;
  std::optional<LogFront> front_;  // in a compacted partition
  // While there is a compaction point: its offset, and `bytes_before_` for a time index that would start there.
  struct Uncompacted {
    Offset from;
    uint64_t bytes_before = 0;
  };
  std::optional<Uncompacted> uncompacted_;
};

}  // namespace flotilla::partition
