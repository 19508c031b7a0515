#include "client/copy/backup/restore_choice.h"

#include <algorithm>
#include <map>

#include "client/copy/backup/backup_plan.h"
#include "client/copy/backup/errors.h"
#include "client/copy/patterns.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

bool HasRecordsUpTo(const backup::v1::Topic& topic, int64_t time_ms) {
  const auto is_early = [time_ms](const BlockRef& block) { return block.record_count() > 0 && block.min_append_time_ms() <= time_ms; };
  return std::ranges::any_of(topic.partitions(),
                             [&](const backup::v1::Partition& one) { return std::ranges::any_of(one.blocks(), is_early); });
}

// Whether `later` lacks records of `earlier` that the retention of `earlier` cannot have deleted by `later_time_ms`.
bool WasTrimmed(const backup::v1::Topic& earlier, const backup::v1::Topic& later, int64_t later_time_ms) {
  std::map<std::string, std::string> limits = RetentionLimits(earlier);
  if (limits.contains("retention_bytes")) return false;
  const int64_t retention_ms = ParseNumber<int64_t>(limits["retention_ms"]).value_or(later_time_ms);
  for (int i = 0; i < std::min(earlier.partitions_size(), later.partitions_size()); ++i) {
    const int64_t start = later.partitions(i).start_offset();
    for (const BlockRef& block : earlier.partitions(i).blocks()) {
      if (start <= std::max(block.first_offset(), earlier.partitions(i).start_offset())) break;
      // Of a block that is partly left, only the earliest time is known to be gone.
      const int64_t time_ms = block.end_offset() <= start ? block.max_append_time_ms() : block.min_append_time_ms();
      if (block.record_count() > 0 && later_time_ms - time_ms < retention_ms) return true;
    }
  }
  return false;
}

}  // namespace

Result<std::string> ChooseBackup(ObjectStore& store, const RestoreOptions& options,
                                 const std::function<bool(const BackupSummary&)>& unfinished) {
  if (!options.backup_id.empty()) return options.backup_id;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const BackupCatalog catalog, ReadBackupCatalog(store));
  std::vector<const BackupSummary*> candidates;
  for (const BackupSummary& summary : catalog.backups) {
    if (!FindUnmatchedPattern(options.topics, summary.topics).empty()) continue;
    if (unfinished(summary)) return summary.id;
    candidates.push_back(&summary);
  }
  // It may be the newest one. Falling back to an older backup is the operator's decision.
  if (!catalog.damaged.empty()) return catalog.damaged.front().error.Prefixed("choose a backup with --backup");
  if (catalog.backups.empty()) return BackupNotFound("this location has no backup");
  if (candidates.empty()) {
    return BackupNotFound("no backup has all the topics that --topics names; `flotilla backup list -o wide` shows their topics");
  }
  const auto is_selected = [&options](const UnavailablePartition& one) {
    return one.topic == kCoordinatorsTopic || MatchesAny(options.topics, one.topic);
  };
  for (const bool complete_only : {true, false}) {
    for (const BackupSummary* summary : candidates) {
      if (complete_only && std::ranges::any_of(summary->unavailable, is_selected)) continue;
      if (options.until_time_ms != 0 && summary->start_time_ms >= options.until_time_ms) return summary->id;
    }
  }
  return candidates.back()->id;
}

Result<std::string> DescribeLackAtTime(ObjectStore& store, const Manifest& chosen, const std::vector<std::string>& patterns,
                                       int64_t time_ms) {
  if (chosen.start_time_ms() < time_ms) {
    return "backup " + chosen.id() + " started " + std::to_string((time_ms - chosen.start_time_ms() + 999) / 1000) +
           " s before --until, and lacks the records of that time";
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const BackupCatalog catalog, ReadBackupCatalog(store));
  const auto& all = catalog.backups;
  const auto before = std::find_if(all.rbegin(), all.rend(), [time_ms](const BackupSummary& one) { return one.start_time_ms < time_ms; });
  if (before == all.rend()) return std::string();
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Manifest earlier, ReadManifest(store, before->id));
  std::map<std::string, const backup::v1::Topic*> later;
  for (const backup::v1::Topic& topic : chosen.topics()) later[topic.name()] = &topic;
  std::string lost;
  for (const backup::v1::Topic& topic : earlier.topics()) {
    if (!MatchesAny(patterns, topic.name())) continue;
    const backup::v1::Topic* now = later[topic.name()];
    const bool same = now != nullptr && now->topic_id() == topic.topic_id();
    // A successor with records up to that time shows that the topic was deleted before it.
    if (same ? !WasTrimmed(topic, *now, chosen.end_time_ms()) : now != nullptr && HasRecordsUpTo(*now, time_ms)) continue;
    lost += (lost.empty() ? "" : ", ") + topic.name() + (same ? " (trimmed)" : " (deleted)");
  }
  if (lost.empty()) return lost;
  return "backup " + chosen.id() + " lacks records that the earlier backup " + earlier.id() + " has, in these topics: " + lost;
}

}  // namespace flotilla::copy
