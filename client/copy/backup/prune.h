// Deletes old backups, and keeps every file that the others need.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/backup/catalog.h"
#include "client/copy/backup/job_runner.h"

namespace flotilla::copy {

// The files of a backup without a manifest are deleted after this time. Before, it may be running, or its manifest may still be in flight
// from another store.
inline constexpr int64_t kUnfinishedBackupGraceMs = int64_t{7} * 24 * 60 * 60 * 1000;

struct PruneRule {
  // Keeps the newest so many usable backups, at least 1, and all newer ones. A backup is not usable if a file of it is missing, if it
  // is incomplete, or if it has no topic while an earlier one has.
  size_t keep = 1;
  // Also keeps those that started at this time or later.
  std::optional<int64_t> keep_since_ms = {};
};

struct PrunePlan {
  std::vector<std::string> backups;  // ids, oldest first
  std::vector<std::string> files;    // other than manifests
  uint64_t size_bytes = 0;           // of `files`
  size_t kept_backups = 0;
  // For people: the kept backups that are not usable, and so do not count. An incomplete one only if no newer one is usable.
  std::vector<std::string> unusable = {};
};

// Changes nothing. BACKUP_DAMAGED if a manifest is unreadable, because the files that it needs are not known.
Result<PrunePlan> PlanPrune(ObjectStore& store, const Clock& clock, const PruneRule& rule);

// Deletes the manifests of `backups`, and then the files that no other manifest lists. It decides on the files again, under the store's
// lock. Returns what it deleted. STORE_LOCKED, BACKUP_DAMAGED.
Result<PrunePlan> PruneBackups(ObjectStore& store, const Clock& clock, const std::vector<std::string>& backups,
                               const BackupObserver& observer);

}  // namespace flotilla::copy
