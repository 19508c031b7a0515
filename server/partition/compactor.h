// Cleans a partition that keeps the newest record of each key: while this replica leads, it writes what compaction_state.h describes, a
// step at a time. A step reads some old records on a reader thread, leaves out those of which the key has a newer one, and proposes the
// others as a few small entries among those of producers. What nobody needs any more goes with the end of each segment, on every replica.
//
// A cleaning begins when there is as much new as the last one has kept, so that a record is written about twice, however often the others
// change. Where little is written time decides, the later the more there is to write: deletions are let go within a minute of their time in
// a small partition.
//
// Each segment takes up what stands first in the log, so that the log can be cut behind it. On a disk that is nearly full segments are
// small, and each waits for the room of the one before. Where older programs allow no segments, the steps are first made without writing,
// as a survey: a cleaning that cannot end would spend the room that deletions need, and those are the only way to make it fit.
//
// It also writes what key_mode.h describes, when the topic begins or ceases to keep keys: so none of that comes between its own steps.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "raft/node/raft_host.h"
#include "server/partition/compaction_state.h"
#include "server/partition/context.h"
#include "server/partition/gather.h"
#include "server/partition/retention.h"
#include "server/partition/unapplied_keys.h"

namespace flotilla::partition {

// Who of a node's partitions may clean: a few at a time, in the order in which they ask.
class CompactionSlots {
 public:
  explicit CompactionSlots(size_t most = limits::kCompactionsMax) : most_(most) {}
  // Asked again and again until it is true; then the turn lasts until Leave.
  bool Take(const void* who) {
    if (busy_.contains(who)) return true;
    if (std::find(waiting_.begin(), waiting_.end(), who) == waiting_.end()) waiting_.push_back(who);
    if (busy_.size() >= most_ || waiting_.front() != who) return false;
    waiting_.pop_front();
    busy_.insert(who);
    return true;
  }
  void Leave(const void* who) {
    busy_.erase(who);
    std::erase(waiting_, who);
  }

 private:
  const size_t most_;
  std::set<const void*> busy_;
  std::deque<const void*> waiting_;
};

// What this replica has done as a leader, since it was opened.
struct CompactionCounters {
  uint64_t compactions = 0;  // ended
  uint64_t records = 0;      // looked at
  uint64_t written_bytes = 0;
  uint64_t failures = 0;
  Duration time = {};  // of turns that have ended
};

class Compactor final : private raft::ProposalSink {
 public:
  Compactor(Context& context, UnappliedKeys& unapplied, const Retention& retention)
      : context_(context), unapplied_(unapplied), retention_(retention), alive_(std::make_shared<bool>(true)) {}
  ~Compactor() override;

  // Something was applied, or the leadership moved.
  void Advance();
  void OnTick();
  // The disk is about to be full: for the next seconds, a cleaning that may free something does not wait for its time.
  void Hurry();
  const CompactionCounters& counters() const { return counters_; }
  // Why the last step failed; OK when cleaning gets on, or has nothing to do.
  const Status& obstacle() const { return obstacle_; }

 private:
  struct Job;   // on a reader
  struct Done;  // back on the executor

  struct Survey {
    Offset next;
    uint64_t spare_bytes = 0;
    uint64_t bytes = 0;  // that the steps up to `next` would write
  };

  // The cleaning or the indexing that is under way.
  struct Task {
    LogIndex begin;
    LogIndex segment;  // the entry before those that its steps write
    Offset next;       // where the next step begins
    Offset first;      // no later step looks at records before this one
    Offset end;
  };
  // What its steps hand on to each other, while this replica leads in one term.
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
  void Compact();
  // Whether this tick belongs to others.
  bool Yields();
  std::optional<uint64_t> SpareBytes() const;
  bool SegmentIsDone(const Compaction& running) const;
  void EndSegment(const Segment& open);
  void Step();
  Task task() const;
  void OnGathered(Term term, Result<Gathered> gathered);
  // Whether memory knows of a newer record of its key.
  bool IsReplaced(const Gathered::Record& old) const;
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
  size_t proposals_ = 0;  // on their way
  bool has_slot_ = false;
  MonotonicTime slot_since_;
  std::optional<KeyIndex::ReadPin> pin_;  // while a reader is at work
  raft::Tick check_at_ = 0;
  std::optional<Progress> progress_;
  std::optional<Survey> survey_;
  LogIndex fits_;  // the cleaning that a survey found room for
  raft::Tick hurry_until_ = 0;
  raft::Tick next_segment_at_ = 0;
  raft::Tick yield_at_ = 0;
  CompactionCounters counters_;
  Status obstacle_;
};

}  // namespace flotilla::partition
