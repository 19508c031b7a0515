#include "client/copy/backup/prune.h"

#include <algorithm>
#include <functional>
#include <set>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/store_lock.h"

namespace flotilla::copy {
namespace {

Result<std::vector<BackupSummary>> ListBackupsToPrune(ObjectStore& store) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const BackupCatalog catalog, ReadBackupCatalog(store));
  if (catalog.damaged.empty()) return catalog.backups;
  return catalog.damaged.front().error.Prefixed("nothing is pruned until this manifest is repaired or deleted");
}

std::vector<std::string> LossesOf(const BackupSummary& summary) { return AccountOf(summary.holes, summary.unavailable).Losses(); }

// By backup: why it is not usable. Empty: it is.
Result<std::vector<std::string>> FindUnusableBackups(ObjectStore& store, const std::vector<BackupSummary>& all) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const DataFileSizes sizes, ListDataFiles(store));
  std::vector<std::string> reasons;
  bool had_topics = false;
  for (const BackupSummary& summary : all) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Manifest manifest, ReadManifest(store, summary.id));
    std::string& reason = reasons.emplace_back(had_topics && summary.topics.empty() ? "it has no topic" : "");
    had_topics = had_topics || !summary.topics.empty();
    for (const backup::v1::File& file : manifest.files()) {
      if (reason.empty()) reason = CheckDataFileListed(sizes, file).message();
    }
    if (const std::vector<std::string> losses = LossesOf(summary); !losses.empty()) reason = losses.front();
  }
  return reasons;
}

// Prunes the backups that are `expired`, and older than `keep` usable ones.
Result<PrunePlan> PlanPruneOf(ObjectStore& store, size_t keep, const std::function<bool(const BackupSummary&)>& expired, int64_t now_ms) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<BackupSummary> all, ListBackupsToPrune(store));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<std::string> unusable, FindUnusableBackups(store, all));
  auto newer_usable = static_cast<size_t>(std::ranges::count(unusable, ""));
  PrunePlan plan;
  std::set<std::string> needed;
  std::set<std::string> released;
  std::set<std::string> finished;
  for (size_t i = 0; i < all.size(); ++i) {
    const BackupSummary& summary = all[i];
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Manifest manifest, ReadManifest(store, summary.id));
    const bool usable = unusable[i].empty();
    if (usable) --newer_usable;
    const bool pruned = expired(summary) && newer_usable >= keep;
    if (pruned) plan.backups.push_back(summary.id);
    const bool superseded = !LossesOf(summary).empty() && newer_usable > 0;
    if (!pruned && !usable && !superseded) plan.unusable.push_back("backup " + summary.id + " does not count, because " + unusable[i]);
    finished.insert(summary.id);
    for (const backup::v1::File& file : manifest.files()) (pruned ? released : needed).insert(DataFileName(file));
  }
  plan.kept_backups = all.size() - plan.backups.size();
  for (const char* folder : {kDataFolder, kManifestFolder}) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<ObjectInfo> objects, store.List(folder));
    for (const ObjectInfo& object : objects) {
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
  const auto expired = [&rule](const BackupSummary& summary) { return !rule.keep_since_ms || summary.start_time_ms < *rule.keep_since_ms; };
  return PlanPruneOf(store, rule.keep, expired, clock.WallMillis());
}

Result<PrunePlan> PruneBackups(ObjectStore& store, const Clock& clock, const std::vector<std::string>& backups,
                               const BackupObserver& observer) {
  StoreLock lock(store, clock, StoreLock::Kind::kPrune);
  if (Error error = lock.Acquire(); !error.ok()) return error;
  const auto confirmed = [&backups](const BackupSummary& summary) { return std::ranges::count(backups, summary.id) != 0; };
  Result<PrunePlan> plan = PlanPruneOf(store, /*keep=*/1, confirmed, lock.store_time_ms());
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
