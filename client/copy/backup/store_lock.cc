#include "client/copy/backup/store_lock.h"

#include <algorithm>
#include <cstdlib>
#include <tuple>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/format.h"
#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::copy {
namespace {

std::string StoreLockCommand(StoreLock::Kind kind) { return kind == StoreLock::Kind::kCreate ? "create" : "prune"; }

Error StoreLocked(std::string message) { return BackupError(client::ErrorCode::kFailedPrecondition, "STORE_LOCKED", std::move(message)); }

}  // namespace

StoreLock::StoreLock(ObjectStore& store, const Clock& clock, Kind kind) : store_(store), clock_(clock), kind_(kind) {}

StoreLock::~StoreLock() {
  if (!previous_name_.empty()) std::ignore = store_.Delete(previous_name_);
  if (!name_.empty()) std::ignore = store_.Delete(name_);
}

Error StoreLock::Acquire() {
  if (Error error = WriteLockFile(); !error.ok()) return error;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<ObjectInfo> locks, store_.List(kLockFolder));
  const auto own = std::find_if(locks.begin(), locks.end(), [this](const ObjectInfo& lock) { return lock.name == name_; });
  if (own == locks.end()) {
    return BackupError(client::ErrorCode::kUnavailable, "STORE_FAILED",
                       "the store does not list " + name_ + ", which was just written; backups need consistent listings");
  }
  store_time_ms_ = own->modified_time_ms;
  const std::string other = StoreLockCommand(kind_ == Kind::kCreate ? Kind::kPrune : Kind::kCreate);
  for (const ObjectInfo& lock : locks) {
    if (store_time_ms_ - lock.modified_time_ms > kStoreLockStaleMs) {
      std::ignore = store_.Delete(lock.name);  // it is ignored anyway
    } else if (lock.name.starts_with(kLockFolder + other) && lock.name.ends_with(".lock")) {
      return StoreLocked("`flotilla backup " + other + "` is running in this location; try again later. If it was killed, delete " +
                         lock.name + ", or wait an hour");
    }
  }
  return {};
}

Error StoreLock::Renew() {
  const int64_t age_ms = std::abs(clock_.WallMillis() - written_ms_);
  if (age_ms < kStoreLockRenewMs) return {};
  if (age_ms > kStoreLockStaleMs - kStoreLockRenewMs) {
    return StoreLocked("the lock file " + name_ + " has expired, because this process was suspended or its clock jumped; run it again");
  }
  return WriteLockFile();
}

// The previous file stays until the next renewal. A listing that overlaps this one may miss the new file, and then has the previous.
Error StoreLock::WriteLockFile() {
  const int64_t now_ms = clock_.WallMillis();
  std::string name = kLockFolder + StoreLockCommand(kind_) + "-" + ToHex(tls::SecretBytes(8)) + ".lock";
  // An empty file needs no block, so a full disk can be pruned.
  if (Error error = store_.Put(name, Bytes()); !error.ok()) return error;
  if (!previous_name_.empty()) std::ignore = store_.Delete(previous_name_);
  previous_name_ = std::exchange(name_, std::move(name));
  written_ms_ = now_ms;
  return {};
}

}  // namespace flotilla::copy
