// Gives space back, beside the writer: files of trimmed and destroyed groups are deleted, and families that
// keep old WAL files alive are flushed before the WAL reaches its limit.
//
// A job begins only after the batch that made it possible was synced. When the files of a destroyed group are gone the writer is told,
// and forgets the group with the next batch.
//
// That leaves removed entries in files that they share with living ones, and in the WAL. They go whenever such a file is written again
// (log_filter.h). A sweep sees to that, a while later and for many trims at a time, where they are enough to be worth the writing.
// Payloads in kept files go when their pointers have: kept_space.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <thread>

#include "storage/base/mutex.h"
#include "storage/rocks/compaction_brake.h"
#include "storage/rocks/engine.h"
#include "storage/rocks/kept_space.h"
#include "storage/rocks/store_hooks.h"

namespace flotilla::storage {

struct ReclaimJob {
  enum class Kind {
    kTrim,     // entries up to `upto`
    kDestroy,  // everything of the group
  };
  Kind kind = Kind::kTrim;
  GroupId group;
  uint32_t family = 0;
  LogIndex upto;
};

class Janitor {
 public:
  // `done` is called on the janitor's thread after kDestroy; it only posts.
  Janitor(Engine& engine, const RocksStoreOptions& options, const StoreHooks& hooks, std::function<void(const ReclaimJob&)> done);
  ~Janitor() { Stop(); }

  // Any thread. A job replaces one of the same kind for the same group.
  void Schedule(const ReclaimJob& job) FLOTILLA_EXCLUDES(mutex_);
  // Drops the group's jobs, and waits for one that runs (some unlinks): its range is about to be used again.
  void Forget(GroupId group) FLOTILLA_EXCLUDES(mutex_);
  // The WAL has grown to `position` bytes since the start: flushes what pins more than half of its limit.
  // `scarce`: the disk is nearly full, and everything is flushed.
  void CheckPins(uint64_t position, bool scarce) FLOTILLA_EXCLUDES(mutex_);
  // The job's whole files are deleted.
  void Sweep(const ReclaimJob& job, bool scarce) FLOTILLA_EXCLUDES(mutex_);
  // No job runs after it. Waiting ones are dropped: they are found again at the next start.
  void Stop() FLOTILLA_EXCLUDES(mutex_);

 private:
  using Time = std::chrono::steady_clock;  // that of waits

  void Run() FLOTILLA_EXCLUDES(mutex_);
  void Reclaim(const ReclaimJob& job);
  bool DeleteFiles(rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end);
  bool SweepDue() const FLOTILLA_REQUIRES(mutex_);
  void SweepUp(const ReclaimJob& job);
  void Compact(rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end);
  void ReleaseWal(bool scarce);
  void Flush(Family family);
  void FlushPinned(uint64_t position);

  Engine& engine_;
  const uint64_t pinned_bytes_max_;
  const uint64_t reserve_bytes_;
  const std::function<void(const ReclaimJob&)> done_;
  const Time::duration sweep_after_;
  KeptSpace kept_space_;
  CompactionBrake brake_;

  Mutex mutex_;
  ConditionVariable changed_;
  std::deque<ReclaimJob> jobs_ FLOTILLA_GUARDED_BY(mutex_);
  std::optional<GroupId> running_ FLOTILLA_GUARDED_BY(mutex_);
  std::optional<uint64_t> position_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::pair<GroupId, uint32_t>, ReclaimJob> unswept_ FLOTILLA_GUARDED_BY(mutex_);  // for the next sweep, by group and family
  std::deque<ReclaimJob> sweeping_ FLOTILLA_GUARDED_BY(mutex_);
  Time::time_point sweep_at_ FLOTILLA_GUARDED_BY(mutex_) = Time::time_point::max();
  bool scarce_ FLOTILLA_GUARDED_BY(mutex_) = false;
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace flotilla::storage
