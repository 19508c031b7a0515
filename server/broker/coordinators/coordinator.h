// The coordinator of one partition of system/coordinators, on the node that leads the partition. It loads consumer groups, sessions, locks
// and keys from the log, and appends their changes. A group's record has the group's name as its key. A record of the lock store has no
// key.
//
//   coordinator.WhenReady([&](const Status& status) { ... coordinator.groups().Make("billing").Poll(...) ... });
//   coordinator.WhenWritten([&](const Status& status) { ... respond to the member ... });
//
// One write is in flight at a time, and the next one batches everything decided meanwhile. Each write expects the log end that the
// coordinator knows. If a write fails or another leader has appended, the coordinator drops its state and loads the log again. So every
// response is backed by the log, and memory agrees with the log. Executor only.
#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "flotilla/v1/records.pb.h"
#include "server/broker/service/member_context.h"
#include "server/coordinator/groups/group_table.h"
#include "server/coordinator/locks/store.h"
#include "server/feature_levels.h"
#include "server/partition/codec.h"

namespace flotilla::broker {

class Coordinator final : private AttemptSink, private partition::TrimSink {
 public:
  using Then = std::function<void(const Status&)>;

  // `dropped` is called when the coordinator drops its state.
  Coordinator(const MemberContext& member, const metadata::PartitionKey& partition, GroupId group, const flotilla::locks::Slack& slack,
              Random random, Then dropped);
  ~Coordinator() override;

  // Calls `then` once the state is loaded, perhaps at once. NO_LEADER, NOT_LEADER: this node does not lead the partition.
  void WhenReady(Then then);
  bool ready() const { return stage_ == Stage::kReady; }
  // Ready, and this node has led since the load. Otherwise another leader may have appended.
  bool current() const {
    const Result<Term> term = Leading();
    return ready() && term.ok() && *term == term_;
  }
  // Require ready(). A change must be followed by WhenWritten or WriteSoon in the same executor task.
  groups::GroupTable& groups() { return groups_; }
  flotilla::locks::Store& store() { return store_; }
  // Calls `then`, in a later task, once everything decided so far is committed. OUTCOME_UNKNOWN: it may be committed. Any other error: the
  // last decision is not committed.
  void WhenWritten(Then then);
  // As WhenWritten, without a callback.
  void WriteSoon();
  GroupId group() const { return group_; }
  Term term() const { return term_; }
  // Changes whenever the coordinator drops its state.
  uint64_t generation() const { return generation_; }
  groups::Now now() const {
    return {.monotonic = member_.time.clock().Now(),
            .wall_ms = member_.time.clock().WallMillis(),
            .epochs = member_.image().feature_level() >= feature::kSelfFetchingMembers.level};
  }
  // Drops the state if this node has lost the leadership.
  void Tick();

 private:
  enum class Stage : uint8_t { kIdle, kLoading, kReady };
  struct Waiter {
    Then then;
    uint64_t store_records;  // how many the store had decided when the waiter arrived
  };

  // The term in which this node leads the partition.
  Result<Term> Leading() const;
  void Load(const partition::StartPosition& start);
  Status Replay(const partition::FetchResult& read);
  void Write();
  v1::RecordSet TakeRecords();
  void Written(const AttemptAnswer& answer);
  void Trim();
  void Drop(const Status& why);
  // Only the attempt's deadline ends it.
  Attempt AttemptAt(std::variant<ForwardAppend, ForwardFetch, ForwardLocate> operation) const;

  void OnAttempt(uint64_t token, AttemptAnswer answer) override;
  void OnTrimmed(uint64_t token, const Status& status, Offset log_start_offset) override;

  const MemberContext member_;
  const metadata::PartitionKey partition_;
  const GroupId group_;
  const flotilla::locks::Slack slack_;
  Random random_;
  const Then dropped_;
  groups::GroupTable groups_;
  flotilla::locks::Store store_{slack_};
  uint64_t generation_ = 0;
  partition::Decompressor decompressor_;
  Stage stage_ = Stage::kIdle;
  Term term_;  // in which the state was loaded
  Offset end_;
  uint64_t attempt_ = 0;  // in flight
  uint64_t next_token_ = 1;
  uint64_t token_ = 0;  // of `attempt_`; answers with other tokens are stale
  bool write_posted_ = false;
  bool trimming_ = false;
  size_t bytes_since_trim_ = 0;
  std::vector<Then> waiting_for_groups_;
  std::deque<Waiter> waiting_for_write_;  // for a write that has not started yet
  std::vector<Then> being_written_;
};

}  // namespace flotilla::broker
