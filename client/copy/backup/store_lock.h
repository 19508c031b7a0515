// Keeps `backup prune` from deleting files that a running `backup create` builds on. Each writes a lock file, then lists the lock files,
// and gives way to a live one of the other kind. So at least one of two sees the other. Any number of one kind may run together.
#pragma once

#include <cstdint>
#include <string>

#include "client/copy/backup/object_store.h"

namespace flotilla::copy {

inline constexpr char kLockFolder[] = "locks/";
// A lock file is stale after this time, by the store's clock. Its holder renews it much earlier.
inline constexpr int64_t kStoreLockStaleMs = int64_t{60} * 60 * 1000;
inline constexpr int64_t kStoreLockRenewMs = kStoreLockStaleMs / 12;

class StoreLock {
 public:
  enum class Kind : uint8_t { kCreate, kPrune };

  // `store` and `clock` outlive the lock.
  StoreLock(ObjectStore& store, const Clock& clock, Kind kind);
  // Deletes the lock file. If that fails, the file becomes stale.
  ~StoreLock();
  StoreLock(const StoreLock&) = delete;
  StoreLock& operator=(const StoreLock&) = delete;

  // STORE_LOCKED. Deletes stale lock files.
  Error Acquire();
  // Cheap unless a renewal is due. STORE_LOCKED: it was not called for so long that others may have ignored the lock.
  Error Renew();
  // The store's time at Acquire.
  int64_t store_time_ms() const { return store_time_ms_; }

 private:
  Error WriteLockFile();

  ObjectStore& store_;
  const Clock& clock_;
  const Kind kind_;
  std::string name_;
  std::string previous_name_;
  int64_t written_ms_ = 0;  // by the wall clock, which also counts while the machine is suspended
  int64_t store_time_ms_ = 0;
};

}  // namespace flotilla::copy
