// The sessions, locks and keys of one coordinator, as a kind of state. The rules (sessions.h, locks.h, keys.h) read the rows and make
// changes. A change applies here at once, but a client may see it only after its record is committed.
//
//   Advance(store, now);                           // before each call, and now and then
//   Transact(store, request);                      // ... store.Set(row), store.Commit()
//
// One decision is one record: a PathChange without a key.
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
#include "server/coordinator/locks/limits.h"
#include "server/coordinator/locks/rows.h"
#include "server/coordinator/runtime/kind.h"
#include "storage/base/clock.h"
#include "storage/base/status.h"

namespace flotilla::locks {

class Store final : public coordinator::Kind {
 public:
  explicit Store(const coordinator::Slack& slack = limits::kLogSlack) : slack_(slack), live_(slack), history_(slack.bytes) {}

  const Rows& rows() const { return rows_; }
  const History& history() const { return history_; }
  int64_t revision() const { return revision_; }
  uint64_t recovery() const { return recovery_; }

  // --- the log
  std::string_view tag() const override { return coordinator::kKeylessTag; }
  Status Replay(const v1::Record& record, coordinator::Position at) override;
  void TakeRecords(coordinator::RecordWriter& out) override;
  void RewriteOverdue(coordinator::RecordWriter& out) override;
  std::optional<Offset> OldestNeeded() const override;
  void Reset() override { *this = Store(slack_); }
  // Whether the replayed records contained every live row. A replica that is still catching up lacks some.
  bool whole() const { return whole_; }
  // How many records were replayed or decided.
  uint64_t decided() const { return decided_; }
  // Whether decisions wait for TakeRecords, and their size.
  bool changed() const { return !pending_.empty(); }
  size_t pending_bytes() const { return pending_bytes_; }

  // --- one decision: rows, then Commit
  // For a change of keys, a fencing token, or a queue position.
  int64_t NextRevision() { return ++revision_; }
  // Skips to `revision`; watches cannot cross the gap. Must be the first step of its decision.
  void SkipTo(int64_t revision, uint64_t recovery);
  void Set(PathRow row);
  void RemoveClaim(const ClaimRow& claim);
  void RemoveKey(const std::string& key, int64_t revision);
  void Commit();
  // A decision of its own, unless the revision is that large already. No change is lost, so watches cross this gap.
  void RaiseRevision(int64_t revision);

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
  struct Decision {
    std::string record;
    std::vector<Shared<PathRow>> rows;
  };

  void Apply(const Shared<PathRow>& row, bool rewritten);
  // The record at `at` has these rows.
  void NoteRecord(Offset at, size_t bytes, const std::vector<Shared<PathRow>>& rows);

  coordinator::Slack slack_;
  Rows rows_;
  coordinator::LiveRows<Shared<PathRow>> live_;
  History history_;
  // The records that are not overdue. The log keeps them, so that the next leader has the history for watches.
  std::deque<coordinator::Position> recent_;
  uint64_t log_bytes_ = 0;  // of this kind only: other kinds must not shorten the history
  PathChange decision_;
  std::vector<Shared<PathRow>> decision_rows_;
  std::vector<Decision> pending_;
  size_t pending_bytes_ = 0;
  uint64_t decided_ = 0;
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
