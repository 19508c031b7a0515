// Everything that one coordinator keeps under paths, and its part of the log. The rules (sessions.h, locks.h, keys.h) read the rows and
// say what changes; a change is in force here at once, and may be told to a client when its record is committed.
//
//   store.Replay(record, offset);                  // for each record of the log, from its start
//   Advance(store, now);                           // before each call, and now and then
//   Transact(store, request);                      // ... store.Set(row), store.Commit()
//   log.Append(store.TakeRecords(end, 512 KiB));
//   log.Trim(*store.log().needed_from());          // once these are committed
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/coordinator/locks/history.h"
#include "server/coordinator/locks/row_log.h"
#include "server/coordinator/locks/rows.h"
#include "storage/base/clock.h"
#include "storage/base/status.h"

namespace flotilla::locks {

class Store {
 public:
  explicit Store(const Slack& slack = {}) : log_(slack), history_(slack.bytes) {}

  const Rows& rows() const { return rows_; }
  const History& history() const { return history_; }
  const RowLog& log() const { return log_; }
  int64_t revision() const { return revision_; }
  uint64_t recovery() const { return recovery_; }

  // --- the log
  // DATA_LOSS: the record does not decode.
  Status Replay(std::string_view record, Offset at);
  // The replayed records brought every row that was in force after the last of them. A replica that is being filled lacks some.
  bool whole() const { return whole_; }
  bool changed() const { return log_.taken() < log_.decided(); }
  // What was committed, and rows that are written again for the log's sake: to be appended at `first`.
  std::vector<std::string> TakeRecords(Offset first, size_t bytes_max);

  // --- one decision: rows, then Commit
  // For a change of keys, a token, or a place in a queue.
  int64_t NextRevision() { return ++revision_; }
  // Leaves a gap up to `revision`, which watches cannot cross. First in its decision.
  void SkipTo(int64_t revision, uint64_t recovery);
  void Set(PathRow row);
  void RemoveClaim(const ClaimRow& claim);
  void RemoveKey(const std::string& key, int64_t revision);
  void Commit();

  // --- time
  // The time for which the coordinator has been led, by all its leaders together. It never runs faster than theirs.
  int64_t clock_ms() const { return std::chrono::duration_cast<std::chrono::milliseconds>(clock_).count(); }
  int64_t committed_clock_ms() const { return committed_clock_ms_; }
  void AdvanceClock(MonotonicTime now);

  // --- what only the present leader knows
  // When each waiter was last asked for, by place.
  std::map<int64_t, int64_t>& asked_at_ms() { return asked_at_ms_; }
  // The latest calls for a lock that are over. A copy of one that was delayed between nodes must not queue again.
  void NoteCallFinished(uint64_t call);
  bool IsCallFinished(uint64_t call) const { return finished_calls_.contains(call); }
  // The locks whose queue may move, and the roots in which keys changed, since the last call of this.
  std::set<std::string> TakeTouched() { return std::exchange(touched_, {}); }

 private:
  void Apply(const Shared<PathRow>& row, bool rewritten);

  Rows rows_;
  RowLog log_;
  History history_;
  PathChange decision_;
  int64_t revision_ = 0;
  uint64_t recovery_ = 0;
  bool whole_ = false;
  Duration clock_{};
  int64_t committed_clock_ms_ = 0;
  std::optional<MonotonicTime> clock_read_at_;
  std::map<int64_t, int64_t> asked_at_ms_;
  std::set<uint64_t> finished_calls_;
  std::deque<uint64_t> finished_calls_by_age_;
  std::set<std::string> touched_;
};

}  // namespace flotilla::locks
