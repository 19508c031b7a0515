// Where in the WAL the batches with marked rows lie, for as long as RocksDB has their files.
//
// The writer announces a batch, and the file reports its growth when it is synced. A position is valid only if the file has grown by
// exactly that batch, in the layout of wal_layout.h. If a RocksDB version uses another WAL layout, all positions stay unknown and payloads
// are written to tables.
#pragma once

#include <rocksdb/file_system.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "storage/base/mutex.h"
#include "storage/rocks/log_row.h"

namespace flotilla::storage {

// Any thread.
class BatchPositions {
 public:
  struct Batch {
    uint64_t number = 0;
    uint64_t bytes = 0;
  };
  // The next write to the WAL is this batch.
  void Announce(const Batch& batch) FLOTILLA_EXCLUDES(mutex_);
  std::optional<WalPosition> Find(const BatchMark& mark) const FLOTILLA_EXCLUDES(mutex_);
  // How many tables and files of the WAL RocksDB has deleted. Space in kept files can be freed only after this count changes.
  uint64_t deletions() const { return deletions_; }

  // --- Called by the file system
  void Grown(const WalPosition& from, uint64_t file_bytes) FLOTILLA_EXCLUDES(mutex_);
  void WalDeleted(uint64_t file) FLOTILLA_EXCLUDES(mutex_);
  void TableDeleted() { ++deletions_; }

 private:
  mutable Mutex mutex_;
  std::optional<Batch> announced_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<uint64_t, WalPosition> starts_ FLOTILLA_GUARDED_BY(mutex_);  // by batch number
  std::atomic<uint64_t> deletions_{0};
};

// Wraps `target` and reports to `positions`, which outlives it.
std::shared_ptr<rocksdb::FileSystem> ReportingTo(BatchPositions& positions, const std::shared_ptr<rocksdb::FileSystem>& target);

}  // namespace flotilla::storage
