// All queues of one coordinator, as a kind of state in its log. Pure.
//
// A queue can have a million rows, and a position for each would double its memory. So when the log is overdue, a sweep rewrites all rows
// of all queues, a few with each write. The log is needed from the beginning of the last complete sweep.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/coordinator/queues/shared_state.h"
#include "server/coordinator/runtime/kind.h"

namespace flotilla::queues {

class Queue;

// Tests make these small.
struct WriteSizes {
  size_t record_bytes = size_t{128} << 10;
  size_t sweep_step_bytes = coordinator::kRewriteBytes;
};

class QueueTable final : public coordinator::Kind {
 public:
  using Queues = std::map<std::string, std::unique_ptr<Queue>, std::less<>>;

  QueueTable(Random random, const coordinator::Slack& slack, const WriteSizes& sizes = {});
  ~QueueTable() override;

  // Call once after the replay.
  void Resume(Now now);

  // Null: there is none. The pointer is valid until the queue is deleted or the table is reset.
  Queue* Find(std::string_view name) const;
  const Queues& all() const { return queues_; }
  // The name is new, and the settings have passed CheckSettings. LIMIT_EXCEEDED.
  Result<Queue*> Create(const std::string& name, const v1::QueueSettings& settings, const std::string& request_id = {});
  void Delete(const std::string& name);

  bool has_changes() const { return !shared_.changed.empty() || !deleted_.empty(); }
  // The queues that need attention without a call: they have jobs in flight, or dead letters to write. Idle queues cost nothing here.
  std::vector<Queue*> Busy();

  std::string_view tag() const override { return "queues"; }
  Status Replay(const v1::Record& record, coordinator::Position at) override;
  void TakeRecords(coordinator::RecordWriter& out) override;
  void RewriteOverdue(coordinator::RecordWriter& out) override;
  std::optional<Offset> OldestNeeded() const override;
  void Reset() override;

 private:
  struct Sweep {
    coordinator::Position began;
    // The queues before this one are rewritten, and so are its jobs before `job`. Without `job` its other rows are next.
    std::string queue = {};
    std::optional<JobId> job = {};
    size_t bytes = 0;
  };

  coordinator::Position Write(const internal::v1::QueueChange& change, coordinator::RecordWriter& out);
  size_t EstimatedBytes() const;
  bool IsOverdue(coordinator::Position end) const;
  void ContinueSweep(coordinator::RecordWriter& out);
  void ForgetLogIfEmpty();

  Random random_;
  const coordinator::Slack slack_;
  const WriteSizes sizes_;
  SharedState shared_;
  Queues queues_;
  std::set<std::string> deleted_;
  std::set<std::string> maybe_busy_;
  std::optional<coordinator::Position> needed_from_;
  std::optional<Sweep> sweep_;
  // What the last sweep wrote beyond EstimatedBytes: errors and subscriptions. Without it, their log would always be overdue.
  size_t unestimated_bytes_ = 0;
};

}  // namespace flotilla::queues
