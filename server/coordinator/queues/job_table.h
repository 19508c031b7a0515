// The unfinished jobs of one queue, with the indexes that find the next one: by partition, by time and by key.
//
// A million waiting jobs must fit into 100 MB. So a job is a small value in a B-tree, and it holds no record.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "server/coordinator/queues/receipt.h"

namespace flotilla::queues {

// A queue's number for a partition that it reads.
using SourceId = uint16_t;

enum class JobState : uint8_t {
  kReady,
  kInFlight,
  kWaitingForTime,
  kWaitingForKey,
  kDead,  // until its dead letter is written
};
inline constexpr size_t kJobStates = static_cast<size_t>(JobState::kDead) + 1;

struct Job {
  Offset offset;
  uint64_t key_hash = 0;
  // In flight: when the lease expires, in milliseconds of the monotonic clock. Otherwise the wall-clock time that it waits for, or 0.
  int64_t time_ms = 0;
  uint32_t append_timestamp_s = 0;
  uint32_t deliveries = 0;
  SourceId source = 0;
  uint16_t failed_attempts = 0;
  JobState state = JobState::kReady;
  // As in QueueJobRow.
  bool suspect = false;
  bool alone = false;
  bool expired = false;
};
static_assert(sizeof(Job) == 40);

// A queue that reads a million jobs a second uses up these in 140 years.
inline constexpr int kJobIdBits = 52;

class JobTable {
 public:
  using Jobs = absl::btree_map<JobId, Job>;
  using Counts = std::array<size_t, kJobStates>;

  // Adds or replaces a job. Unless it is in flight or dead, the table chooses its state from its key and its time.
  void Put(JobId id, Job job);
  // Releases the next job of its key.
  void Erase(JobId id);
  void SetOrderByKey(bool by_key);

  // Null: there is none. Any change of the table invalidates the pointer.
  const Job* Find(JobId id) const;
  const Jobs& all() const { return jobs_; }
  size_t count(JobState state) const { return counts_[static_cast<size_t>(state)]; }
  Counts CountsOf(SourceId source) const;

  // The ready jobs of each source that has some, oldest first.
  const std::map<SourceId, absl::btree_set<JobId>>& ready() const { return ready_; }
  // The job with the earliest `time_ms` in a state, which is kInFlight or kWaitingForTime.
  std::optional<std::pair<int64_t, JobId>> Earliest(JobState state) const;

 private:
  // A time of 44 bits and a job's number. A pair of 16 bytes would take a million jobs beyond 100 MB.
  using Timer = std::array<uint32_t, 3>;
  static Timer TimerOf(JobId id, const Job& job);

  bool IsOrdered(const Job& job) const { return by_key_ && job.key_hash != 0 && job.state != JobState::kDead; }
  JobState StateOf(JobId id, const Job& job) const;
  // Index and Unindex cover all indexes but `keys_`.
  void Index(JobId id, const Job& job);
  void Unindex(JobId id, const Job& job);
  void Reconsider(JobId id, Job& job);
  void LeaveKey(JobId id, uint64_t key_hash);

  Jobs jobs_;
  bool by_key_ = false;
  std::map<SourceId, absl::btree_set<JobId>> ready_;
  absl::btree_set<Timer> leases_;
  absl::btree_set<Timer> timers_;
  absl::btree_set<std::pair<uint64_t, JobId>> keys_;  // of the ordered jobs
  Counts counts_{};
  std::map<SourceId, Counts> source_counts_;
};

}  // namespace flotilla::queues
