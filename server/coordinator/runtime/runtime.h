// Runs one partition of system/coordinators on its leader: loads the kinds of state from the log, appends their changes, trims the log, and
// holds calls back until their responses are safe.
//
//   runtime.WhenReady([&](const Status& status) {
//     ... change a kind ...
//     runtime.WhenWritten([&](const Status& written) { ... respond ... });
//   });
//
// One append is in flight at a time, and expects the log end that the runtime knows. If an append fails or the term changes, the runtime
// drops all state, and the next WhenReady loads the log again. So memory never disagrees with the log. Executor only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "server/coordinator/runtime/kind.h"
#include "server/coordinator/runtime/log.h"

namespace flotilla::coordinator {

class Runtime {
 public:
  using Then = Log::Then;
  struct Options {
    GroupId group;
    // The log is trimmed when that removes many records, or when this much was appended since the last trim.
    size_t trim_interval_bytes = 0;
    // Both run before the callbacks of waiting calls.
    std::function<void()> on_loaded = [] {};
    Then on_dropped = [](const Status&) {};
  };

  Runtime(std::unique_ptr<Log> log, Options options) : log_(std::move(log)), options_(std::move(options)) {}
  Runtime(const Runtime&) = delete;
  Runtime& operator=(const Runtime&) = delete;

  // Call before the first WhenReady. The kind must live while the runtime is in use.
  void AddKind(Kind& kind);

  // Calls `then` once the state is loaded, perhaps at once. NO_LEADER, NOT_LEADER: this node does not lead the partition. UNSUPPORTED: the
  // log has a record of an unknown kind.
  void WhenReady(Then then);
  bool ready() const { return stage_ == Stage::kReady; }
  // Ready, and this node has led since the load. Otherwise another leader may have appended.
  bool current() const { return ready() && LeadsSinceLoad(); }

  // A kind may change only while ready(), and one of the next four calls must follow at once. Callbacks run in a later task.
  //
  // OK: all changes so far are committed. OUTCOME_UNKNOWN: the last change may be committed. Any other error: it is not.
  void WhenWritten(Then then);
  // As WhenWritten, and then confirms that this node still leads and has the same state. For responses that wrote nothing: a deposed leader
  // may not have noticed, and its state may be stale.
  void WhenConfirmed(Then then);
  // As WhenWritten, without a callback.
  void WriteSoon();
  // Runs `change`, which may change several kinds, and then acts as WhenWritten. All records of the change go into one batch, so they are
  // committed together or not at all. The caller keeps them below the partition's batch size limit.
  void WriteAtomically(const std::function<void()>& change, Then then);

  // Drops the state if this node has lost the leadership.
  void Tick();
  GroupId group() const { return options_.group; }
  // Changes whenever the state is dropped.
  uint64_t generation() const { return generation_; }

 private:
  enum class Stage : uint8_t { kIdle, kLoading, kReady };
  enum class Split : uint8_t { kAnywhere, kNever };
  struct Batch {
    v1::RecordSet records;
    size_t bytes = 0;
    Offset trim_before;  // once this batch is committed
  };
  // A call whose change is among the records in [first, end).
  struct Waiter {
    Offset first;
    Offset end;
    Then then;
  };

  bool LeadsSinceLoad() const;
  void Load(std::optional<Offset> from);
  void OnRead(const Result<Log::Page>& page);
  Status Replay(const v1::Record& record, Offset at);

  void Write();
  // Moves all changes into `queue_`, and their calls into `waiters_`.
  void Collect(Split split);
  // Queues the records that `step` takes from each kind.
  void Enqueue(void (Kind::*step)(RecordWriter&), Split split);
  void OnAppended(Offset trim_before, const Status& status);
  void CompleteWaiters();
  void Trim(Offset before);
  void Drop(const Status& why);

  const std::unique_ptr<Log> log_;
  const Options options_;
  std::vector<Kind*> kinds_;
  Stage stage_ = Stage::kIdle;
  uint64_t generation_ = 0;
  Term term_;  // in which the state was loaded

  // committed_ <= sent_ <= end_.offset. An append is in flight if the first two differ; `queue_` holds the records between the last two.
  Offset committed_;
  Offset sent_;
  Position end_;
  std::deque<Batch> queue_;
  bool write_posted_ = false;
  size_t bytes_since_trim_ = 0;

  std::vector<Then> waiting_for_load_;
  std::vector<Then> waiting_for_collect_;
  std::deque<Waiter> waiters_;
};

}  // namespace flotilla::coordinator
