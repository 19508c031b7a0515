// The consumer groups and the paths (sessions, locks, keys) of one partition of system/coordinators, on the node that leads it: reads them
// out of the log, and writes what they decide behind it. A record of a group has its name as the key; a record of the paths has no key.
//
//   keeper.WhenReady([&](const Status& status) { ... keeper.groups().Make("billing").Poll(...) ... });
//   keeper.WhenWritten([&](const Status& status) { ... tell the member ... });
//
// One write is on its way at a time and takes along everything that was decided meanwhile. Each is appended at the end that the keeper
// knows and nowhere else: one that did not get there, or another leader's, makes the keeper forget everything and read the log again. So
// what was told is in the log, and what is in memory is what the log says. Executor only.
#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "flotilla/v1/records.pb.h"
#include "server/broker/life/member_context.h"
#include "server/coordinator/groups/group_table.h"
#include "server/coordinator/locks/store.h"
#include "server/feature_levels.h"
#include "server/partition/codec.h"

namespace flotilla::broker {

class Coordinator final : private AttemptSink, private partition::TrimSink {
 public:
  using Then = std::function<void(const Status&)>;

  // `dropped`: the groups are not here any more.
  Coordinator(const MemberContext& member, const metadata::PartitionKey& partition, GroupId group, const flotilla::locks::Slack& slack,
              Random random, Then dropped);
  ~Coordinator() override;

  // Calls `then` once the groups are here, perhaps at once; NO_LEADER, NOT_LEADER: this node does not lead the partition.
  void WhenReady(Then then);
  bool ready() const { return stage_ == Stage::kReady; }
  // And this node leads since they were read: another leader would have written behind them.
  bool current() const {
    const Result<Term> term = Leading();
    return ready() && term.ok() && *term == term_;
  }
  // When ready; what is changed in a turn has to be followed by a WhenWritten in it.
  groups::GroupTable& groups() { return groups_; }
  flotilla::locks::Store& store() { return store_; }
  // Calls `then`, in a later turn, once everything that was decided so far is committed. OUTCOME_UNKNOWN: it may be. Any other error: the
  // last of it is not.
  void WhenWritten(Then then);
  // The same when nobody waits.
  void WriteSoon();
  GroupId group() const { return group_; }
  Term term() const { return term_; }
  // Another number whenever the keeper has forgotten everything.
  uint64_t generation() const { return generation_; }
  groups::Now now() const {
    return {.monotonic = member_.time.clock().Now(),
            .wall_ms = member_.time.clock().WallMillis(),
            .epochs = member_.image().feature_level() >= feature::kSelfFetchingMembers.level};
  }
  // Forgets the groups when this node does not lead any more.
  void Tick();

 private:
  enum class Stage : uint8_t { kIdle, kLoading, kReady };
  struct Waiter {
    Then then;
    uint64_t store_records;  // that were decided when it came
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
  // The attempt's deadline is the only one: nothing else ends it.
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
  Term term_;  // in which the groups were read
  Offset end_;
  uint64_t attempt_ = 0;  // on its way
  uint64_t next_token_ = 1;
  uint64_t token_ = 0;  // of `attempt_`; answers to others are of before
  bool write_posted_ = false;
  bool trimming_ = false;
  size_t bytes_since_trim_ = 0;
  std::vector<Then> waiting_for_groups_;
  std::deque<Waiter> waiting_for_write_;  // one of the next
  std::vector<Then> being_written_;
};

}  // namespace flotilla::broker
