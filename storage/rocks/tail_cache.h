// Keeps the tails of all groups within one size, by evicting the oldest entries first. Any thread.
//
// The entries of followers without readers get only a small share. It serves a replica that becomes the leader.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>

#include "storage/base/limits.h"
#include "storage/base/mutex.h"
#include "storage/rocks/group.h"

namespace flotilla::storage {

class TailCache {
 public:
  // What an entry costs beyond its payload: its bookkeeping, and the rest of a receive buffer that it may pin. It also bounds the number
  // of entries, which are freed one by one when their group is destroyed.
  static constexpr size_t kEntryCostBytes = 2 * limits::kKiB;
  static constexpr size_t kFollowerBytesMax = 32 * limits::kMiB;

  // `table` outlives the cache.
  TailCache(const GroupTable& table, size_t bytes_max) : table_(table), bytes_max_(bytes_max) {}

  // Consecutive entries of one group.
  struct Run {
    GroupId group;
    LogIndex last;
    size_t bytes = 0;  // with the cost of each entry
    size_t payload_bytes = 0;
  };
  // `entries` is not empty.
  static Run RunOf(std::span<const Entry> entries);

  // `run` has just been added to its group's tail.
  void Add(const Run& run, bool has_readers) FLOTILLA_EXCLUDES(mutex_);
  // A trim, an overwrite or the destruction of a group has removed these from its tail.
  void Removed(size_t payload_bytes) { payload_bytes_ -= static_cast<int64_t>(payload_bytes); }
  void Resize(size_t bytes_max) FLOTILLA_EXCLUDES(mutex_);
  // What counts against the size. That includes removed entries, until they would have been evicted.
  size_t bytes() const FLOTILLA_EXCLUDES(mutex_);
  // What the tails hold.
  size_t payload_bytes() const { return static_cast<size_t>(std::max<int64_t>(payload_bytes_, 0)); }

 private:
  struct Queue {
    std::deque<Run> runs;  // oldest first
    size_t bytes = 0;
  };

  void EvictExcess() FLOTILLA_EXCLUDES(mutex_);
  // Nothing: the cache is within its size.
  std::optional<Run> TakeExcess() FLOTILLA_EXCLUDES(mutex_);

  const GroupTable& table_;
  std::atomic<int64_t> payload_bytes_ = 0;
  mutable Mutex mutex_;
  size_t bytes_max_ FLOTILLA_GUARDED_BY(mutex_);
  Queue read_ FLOTILLA_GUARDED_BY(mutex_);
  Queue unread_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::storage
