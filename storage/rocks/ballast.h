// The file BALLAST reserves the disk space that the next start needs, so that a node can start on a disk that something else has filled.
//
// Recovery writes the contents of the memtables to tables before it deletes the WAL. So the ballast grows before a batch is written, and
// shrinks after flushes. It never takes more than half of the space that would be free without it.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>

#include "storage/base/mutex.h"
#include "storage/rocks/engine.h"

namespace flotilla::storage {

uint64_t BallastBytes(const std::string& path);
// Before the database is opened. Returns the size that the ballast had.
uint64_t ReleaseBallast(const std::string& path);
// After a start that failed. Best effort.
void RestoreBallast(const std::string& path, uint64_t bytes);

// Any thread.
class Ballast {
 public:
  struct Options {
    std::string path;
    uint64_t base_bytes = 0;       // its size when nothing is stored
    bool shrinks_in_place = true;  // false: the file system frees an extent only as a whole
  };
  // `engine` outlives this.
  Ballast(Engine& engine, Options options);

  // Before a batch is written. Usually touches neither the disk nor a mutex.
  void Cover(uint64_t batch_bytes) FLOTILLA_EXCLUDES(mutex_);
  // About once a second. `scarce`: the disk is nearly full, so a surplus is released at once.
  void Adjust(bool scarce) FLOTILLA_EXCLUDES(mutex_);
  // Releases the share of memtables that are about to be flushed. The ballast does not grow again before a call with 0.
  void LendToFlush(uint64_t bytes) FLOTILLA_EXCLUDES(mutex_);

  // The disk had too little free space for it at the last Adjust.
  bool missing() const { return missing_; }
  // The free space that the next start needs besides the ballast, for example while the ballast is lent to a flush.
  uint64_t shortfall_bytes() const { return shortfall_bytes_; }

 private:
  using Time = std::chrono::steady_clock;

  uint64_t NeededBytes() const FLOTILLA_REQUIRES(mutex_);
  void GrowFor(uint64_t needed) FLOTILLA_REQUIRES(mutex_);
  void ShrinkTo(uint64_t wanted) FLOTILLA_REQUIRES(mutex_);
  void Allocate(uint64_t bytes) FLOTILLA_REQUIRES(mutex_);

  Engine& engine_;
  const Options options_;
  std::atomic<int64_t> spare_bytes_{0};  // may be written before the need is measured again
  std::atomic<uint64_t> last_batch_bytes_{0};
  std::atomic<uint64_t> in_flight_bytes_{0};  // of the last two batches, which may not be in the memtables yet
  std::atomic<bool> missing_{false};
  std::atomic<uint64_t> shortfall_bytes_{0};

  mutable Mutex mutex_;
  FileHandle file_ FLOTILLA_GUARDED_BY(mutex_);
  uint64_t bytes_ FLOTILLA_GUARDED_BY(mutex_);
  bool supported_ FLOTILLA_GUARDED_BY(mutex_) = true;
  uint64_t metadata_bytes_ FLOTILLA_GUARDED_BY(mutex_) = 0;
  uint64_t lent_bytes_ FLOTILLA_GUARDED_BY(mutex_) = 0;
  uint64_t peak_bytes_ FLOTILLA_GUARDED_BY(mutex_) = 0;  // of the need, since the last shrinking
  Time::time_point shrink_at_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::storage
