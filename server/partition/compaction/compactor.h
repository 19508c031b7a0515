// Compacts a partition while this replica leads: writes the entries of compaction_state.h, one step at a time. A step reads old records on
// a reader thread, drops those whose key has a newer record, and proposes the rest as a few small entries between those of producers. Every
// replica deletes the replaced entries when a segment ends.
//
// Compaction starts when the new data is as large as the compacted data, so a record is written about twice, however often other keys
// change. With few writes a timer starts it, later for larger partitions: a small partition removes a tombstone within a minute of its
// expiry.
//
// Each segment takes the records that are earliest in the log, so that the log can be trimmed past them. On a nearly full disk segments are
// small, and each waits for the space that the previous one frees. Where the feature level allows no segments, a dry run (the survey) comes
// first: a compaction that cannot finish would use up the space for tombstones, and only tombstones can make it fit.
//
// With transactions, a compaction ends at the last stable offset and drops aborted batches. It waits until the key index has reached its
// end, and only indexed records replace older ones: any other record may be aborted, or not yet visible to read-committed consumers.
//
// With a minimum compaction lag, a compaction waits that long after its first entry, and only the records that it covers replace older
// ones. A survey then finds the last such record of each key that was written again meanwhile.
//
// The compactor also writes the entries of key_mode.h when compaction is enabled or disabled, so they never interleave with its steps.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "raft/node/raft_host.h"
#include "server/partition/compaction/compaction_state.h"
#include "server/partition/compaction/gather.h"
#include "server/partition/context.h"
#include "server/partition/keys/lagging_keys.h"
#include "server/partition/keys/unapplied_keys.h"
#include "server/partition/retention/retention.h"

namespace flotilla::partition {

// Limits how many partitions of a node compact at a time. First come, first served.
class CompactionSlots {
 public:
  explicit CompactionSlots(size_t most = limits::kCompactionsMax) : most_(most) {}
  // Call until it returns true. The slot is then held until Leave.
  bool Take(const void* who) {
    if (busy_.contains(who)) return true;
    if (tickets_.try_emplace(who, next_ticket_).second) waiting_.insert(next_ticket_++);
    if (busy_.size() >= most_ || Ahead(who) != 0) return false;
    Leave(who);
    busy_.insert(who);
    return true;
  }
  void Leave(const void* who) {
    busy_.erase(who);
    if (const auto ticket = tickets_.extract(who)) waiting_.erase(ticket.mapped());
  }
  // At most so many wait ahead of `who`, which waits. 0: it is next.
  uint64_t Ahead(const void* who) const { return tickets_.at(who) - *waiting_.begin(); }

 private:
  const size_t most_;
  std::set<const void*> busy_;
  std::map<const void*, uint64_t> tickets_;  // of those that wait
  std::set<uint64_t> waiting_;               // their tickets
  uint64_t next_ticket_ = 0;
};

// What this replica has done as a leader, since it was opened.
struct CompactionCounters {
  uint64_t compactions = 0;  // ended
  uint64_t records = 0;      // scanned
  uint64_t written_bytes = 0;
  uint64_t failures = 0;
  Duration time = {};  // for which a slot was held
};

class Compactor final : private raft::ProposalSink {
 public:
  Compactor(Context& context, UnappliedKeys& unapplied, const Retention& retention)
      : context_(context), unapplied_(unapplied), retention_(retention), alive_(std::make_shared<bool>(true)) {}
  ~Compactor() override;

  // Call after entries were applied or the leader changed.
  void Advance();
  void OnTick();
  // When OnTick is needed next.
  raft::Tick NextTick() const;
  // The disk is nearly full: for the next seconds, a compaction that may free space starts early.
  void Hurry();
  const CompactionCounters& counters() const { return counters_; }
  // Why the last step failed; OK when compaction makes progress or is idle.
  const Status& obstacle() const { return obstacle_; }

 private:
  struct Job;   // on a reader
  struct Done;  // back on the executor

  struct Survey {
    Offset next;
    uint64_t spare_bytes = 0;
    uint64_t bytes = 0;  // that the steps up to `next` would write
  };

  // The compaction or indexing in progress.
  struct Task {
    LogIndex begin;
    LogIndex segment;  // the entry that precedes the entries written by the steps
    Offset next;       // where the next step begins
    Offset first;      // no later step reads records before this one
    Offset end;
  };
  // State that is passed from step to step within one term of leadership.
  struct Progress {
    Term term;
    LogIndex task;
    GatherCursor cursor;
    std::shared_ptr<OffsetMap> offset_map = {};
  };

  bool busy() const { return pin_ || proposals_ != 0; }
  bool Wanted() const;
  bool Due() const;
  bool Rested(int64_t pause_ms, uint64_t pace) const;
  void Poll();
  void Leave();
  void Index();
  void Compact();
  // Whether to pause for this tick, in favour of producers.
  bool Yields();
  std::optional<uint64_t> SpareBytes() const;
  bool SegmentIsDone(const Compaction& running) const;
  void EndSegment(const Segment& open);
  void Step();
  Task task() const;
  void OnGathered(Term term, Result<Gathered> gathered);
  // Removes the records that a newer one replaces, by the in-memory index and the survey. Marks those that only the lag keeps.
  void DropReplaced(std::vector<Gathered::Record>* records);
  // The offset of a newer record of its key in the in-memory index.
  std::optional<Offset> FindNewer(const Gathered::Record& old) const;
  void Write(const Gathered& gathered);
  void AddToSurvey(Offset to, size_t bytes);
  bool Propose(CompactionStep step);
  bool Propose(storage::EntryKind kind, Bytes payload);
  void Rest();
  void Fail(const Status& why);
  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

  Context& context_;
  UnappliedKeys& unapplied_;
  const Retention& retention_;
  std::shared_ptr<bool> alive_;
  size_t proposals_ = 0;  // in flight
  bool has_slot_ = false;
  MonotonicTime slot_since_;
  std::optional<KeyIndex::ReadPin> pin_;  // while a reader thread runs a step
  raft::Tick check_at_ = 0;
  std::optional<Progress> progress_;
  std::optional<Survey> survey_;
  LogIndex surveyed_;                        // the compaction whose survey has succeeded
  std::optional<LaggingKeys> lagging_keys_;  // of a compaction with a minimum lag
  // The end offset at which a compaction met an expired tombstone as the last record.
  std::optional<Offset> expired_last_record_end_;
  raft::Tick hurry_until_ = 0;
  raft::Tick next_segment_at_ = 0;
  raft::Tick yield_at_ = 0;
  CompactionCounters counters_;
  Status obstacle_;
};

}  // namespace flotilla::partition
