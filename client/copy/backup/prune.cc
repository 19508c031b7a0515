#include "client/copy/backup/prune.h"

#include <algorithm>
#include <set>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/store_lock.h"

namespace flotilla::copy {
namespace {

Result<std::vector<BackupSummary>> ListBackupsToPrune(ObjectStore& store) {
  const Result<BackupCatalog> catalog = ReadBackupCatalog(store);
  if (!catalog.ok()) return catalog.error();
  if (catalog->damaged.empty()) return catalog->backups;
  return catalog->damaged.front().error.Prefixed("nothing is pruned until this manifest is repaired or deleted");
}

Result<PrunePlan> PlanPruneOf(ObjectStore& store, const std::vector<BackupSummary>& all, const std::vector<std::string>& ids,
                              int64_t now_ms) {
  PrunePlan plan;
  std::set<std::string> needed;
  std::set<std::string> released;
  std::set<std::string> finished;
  for (const BackupSummary& summary : all) {
    const Result<Manifest> manifest = ReadManifest(store, summary.id);
    if (!manifest.ok()) return manifest.error();
    const bool pruned = &summary != &all.back() && std::count(ids.begin(), ids.end(), summary.id) != 0;
    if (pruned) plan.backups.push_back(summary.id);
    finished.insert(summary.id);
    for (const backup::v1::File& file : manifest->files()) (pruned ? released : needed).insert(DataFileName(file));
  }
  plan.kept_backups = all.size() - plan.backups.size();
  for (const char* folder : {kDataFolder, kManifestFolder}) {
    const Result<std::vector<ObjectInfo>> objects = store.List(folder);
    if (!objects.ok()) return objects.error();
    for (const ObjectInfo& object : *objects) {
      // An unfinished Put is named NAME.RANDOM.tmp. Files with other names than ours are never deleted.
      const bool temporary = object.name.ends_with(".tmp");
      const std::string name = temporary ? object.name.substr(0, object.name.rfind('.', object.name.size() - 5)) : object.name;
      const std::optional<std::string> id = temporary && IdOfManifestName(name) ? IdOfManifestName(name) : IdOfDataFileName(name);
      if (!id || needed.contains(object.name)) continue;
      const bool abandoned = now_ms - object.modified_time_ms > kUnfinishedBackupGraceMs;
      if (!released.contains(object.name) && !finished.contains(*id) && !abandoned) continue;
      plan.files.push_back(object.name);
      plan.size_bytes += object.size_bytes;
    }
  }
  return plan;
}

}  // namespace

Result<PrunePlan> PlanPrune(ObjectStore& store, const Clock& clock, const PruneRule& rule) {
  const Result<std::vector<BackupSummary>> all = ListBackupsToPrune(store);
  if (!all.ok()) return all.error();
  std::vector<std::string> ids;
  for (size_t i = 0; i + rule.keep < all->size(); ++i) {
    if (!rule.keep_since_ms || (*all)[i].start_time_ms < *rule.keep_since_ms) ids.push_back((*all)[i].id);
  }
  return PlanPruneOf(store, *all, ids, clock.WallMillis());
}

Result<PrunePlan> PruneBackups(ObjectStore& store, const Clock& clock, const std::vector<std::string>& backups,
                               const BackupObserver& observer) {
  StoreLock lock(store, clock, StoreLock::Kind::kPrune);
  if (Error error = lock.Acquire(); !error.ok()) return error;
  const Result<std::vector<BackupSummary>> all = ListBackupsToPrune(store);
  if (!all.ok()) return all.error();
  Result<PrunePlan> plan = PlanPruneOf(store, *all, backups, lock.store_time_ms());
  if (!plan.ok()) return plan;
  // Manifests first: an interrupted prune leaves unused files, and never a backup without its files.
  std::vector<std::string> names;
  for (const std::string& id : plan->backups) names.push_back(ManifestName(id));
  names.insert(names.end(), plan->files.begin(), plan->files.end());
  for (const std::string& name : names) {
    if (Error error = observer.CheckInterrupt(); !error.ok()) return error;
    if (Error error = lock.Renew(); !error.ok()) return error;
    if (Error error = store.Delete(name); !error.ok()) return error;
  }
  return plan;
}

}  // namespace flotilla::copy
