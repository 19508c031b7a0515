// The sessions, locks and keys of one coordinator, and their records in the log. The rules (sessions.h, locks.h, keys.h) read the rows and
// make changes. A change applies here at once, but a client may see it only after its record is committed.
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
  // Whether the replayed records contained every live row. A replica that is still catching up lacks some.
  bool whole() const { return whole_; }
  bool changed() const { return log_.taken() < log_.decided(); }
  // Returns the records to append at `first`: the decisions, and rows that are rewritten so that the log can be trimmed.
  std::vector<std::string> TakeRecords(Offset first, size_t bytes_max);

  // --- one decision: rows, then Commit
  // For a change of keys, a fencing token, or a queue position.
  int64_t NextRevision() { return ++revision_; }
  // Skips to `revision`; watches cannot cross the gap. Must be the first step of its decision.
  void SkipTo(int64_t revision, uint64_t recovery);
  void Set(PathRow row);
  void RemoveClaim(const ClaimRow& claim);
  void RemoveKey(const std::string& key, int64_t revision);
  void Commit();

  // --- time
  // The total time for which the coordinator has had a leader. It never runs faster than the leaders' clocks.
  int64_t clock_ms() const { return std::chrono::duration_cast<std::chrono::milliseconds>(clock_).count(); }
  int64_t committed_clock_ms() const { return committed_clock_ms_; }
  void AdvanceClock(MonotonicTime now);

  // --- state of the current leader, not in the log
  // When a call last asked for each waiting claim, by queue position.
  std::map<int64_t, int64_t>& asked_at_ms() { return asked_at_ms_; }
  // The most recently finished lock calls. A delayed duplicate of such a call must not enqueue again.
  void NoteCallFinished(uint64_t call);
  bool IsCallFinished(uint64_t call) const { return finished_calls_.contains(call); }
  // Returns the locks whose queue may advance and the roots whose keys changed, since the last call.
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
