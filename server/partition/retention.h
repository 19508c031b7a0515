// Lets the oldest records of a partition go: those that are older than its topic keeps them, and what the log takes above the topic's
// limit. The leader decides, and the log's start moves by an entry, as with Partition::Trim: all replicas begin at the same offset.
//
// How old a record is, two can tell. Its append time does, where no clock was wrong (ClockWitness). And this replica does, which has had
// the record for so long by its monotonic clock: that is never too much. One of them is enough.
//
// What has to be read for it is read on a reader, a few entries between two landmarks at a time: nobody goes through the log.
// Where keys are kept, the oldest records are walked instead (log_front.h).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/partition/context.h"
#include "server/partition/log_front.h"
#include "server/partition/time_index.h"

namespace flotilla::partition {

struct RetentionTime {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
  int64_t doubtful_until_ms = kNoTimestamp;  // ClockWitness
};
struct RetentionVerdict {
  // The log may begin here.
  Offset log_start;
  // Between this landmark and the one before it is more that may go: somebody has to look there.
  std::optional<size_t> sample_at = {};
};
// What may go by now. Pure.
RetentionVerdict JudgeRetention(const TimeIndex& marks, const PartitionConfig& config, const RetentionTime& now);

class Retention final : private raft::ProposalSink {
 public:
  explicit Retention(Context& context) : context_(context), marks_(TimeIndexEntry{}), alive_(std::make_shared<bool>(true)) {}

  // The log may have grown, or begin elsewhere.
  void Advance();
  void OnTick();
  // With the next tick: the topic's settings changed, or the disk is about to be full.
  void Hurry() { check_at_ = {}; }

  struct Outlook {
    int64_t oldest_append_ms = 0;    // 0: no record, or not known yet
    int64_t next_expiry_ms = 0;      // 0: nothing goes by its age
    uint64_t next_expiry_bytes = 0;  // that go then and within the hour after it, about
  };
  // As the replica that leads knows it.
  Outlook outlook() const;
  // What goes within so long by its age, of what is there now, about.
  uint64_t BytesExpiringWithin(int64_t within_ms) const;
  // Where keys are kept: what trimmed records take until the next cleaning, as far as the leader has counted.
  uint64_t trimmed_bytes() const;

 private:
  // What a reader saw of an entry.
  struct EntrySample {
    Offset end;
    int64_t appended_ms = 0;
    double share = 0;  // of the bytes that were looked at, up to here
  };
  struct EntrySamples {
    std::vector<EntrySample> entries;
    uint64_t log_bytes = 0;
  };
  struct SampleRange {
    Offset first;
    Offset end;
    uint64_t entries = 0;
    bool measure = false;  // how large the log is, too
  };
  struct Job;
  struct Seen;
  struct FrontJob;
  struct FrontSeen;
  static EntrySamples Sample(const storage::LogReader& log, GroupId group, const SampleRange& range);

  void Begin();
  void FollowCompactionState();
  // Whether it walks the segments as they are now.
  bool IsCurrent(const LogFront& front) const;
  TimeIndex::Spacing spacing() const;
  Duration interval() const;
  RetentionTime now() const;
  void Ask(const SampleRange& range);
  void OnSeen(const SampleRange& range, const EntrySamples& samples);
  void CheckFront();
  void OnFront(const FrontSeen& seen);
  void MoveStart(Offset log_start);
  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

  Context& context_;
  TimeIndex marks_;
  std::shared_ptr<bool> alive_;
  bool begun_ = false;
  uint64_t bytes_before_ = 0;             // of what was here when this object was made
  bool measured_ = false;                 // ... that is known
  std::optional<Offset> oldest_seen_of_;  // the log's start when its first record was looked at
  Offset whole_;                          // the end of a stretch that is one batch: there is nothing to see inside
  bool busy_ = false;                     // a reader looks, or a trim is on its way
  MonotonicTime check_at_;
  std::optional<LogFront> front_;  // where keys are kept
  // While there is a clean point: where it is, and `bytes_before_` for landmarks that would begin there.
  struct Uncompacted {
    Offset from;
    uint64_t bytes_before = 0;
  };
  std::optional<Uncompacted> uncompacted_;
};

}  // namespace flotilla::partition
