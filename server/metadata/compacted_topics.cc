#include "server/metadata/compacted_topics.h"

#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/dead_letter_topics.h"
#include "server/metadata/leader_racks.h"
#include "server/metadata/tiered_topics.h"
#include "server/metadata/transactional_topics.h"

namespace flotilla::metadata {
namespace {

constexpr std::string_view kCleanup = "cleanup";
constexpr std::string_view kCompact = "compact";
constexpr std::string_view kDelete = "delete";
constexpr std::string_view kKeyPlacement = "key_placement";
constexpr std::string_view kHashPlacement = "hash";
constexpr std::string_view kTimestampBehindMax = "timestamp_behind_ms_max";

template <typename Settings>
std::string_view ValueIn(const Settings& configs, std::string_view name, std::string_view otherwise) {
  const auto setting = configs.find(std::string(name));
  return setting == configs.end() ? otherwise : std::string_view(setting->second);
}

std::string_view CleanupOf(const Topic& topic) { return ValueIn(topic.configs, kCleanup, kDelete); }

uint32_t LevelOf(std::string_view name, std::string_view value) {
  if (name == kDeadLettersOfSetting) return feature::kQueues.level;
  if (name == kDefaultTieringSetting) return feature::kDefaultTiering.level;
  if (name.ends_with(kLeaderRacksSetting)) return feature::kLeaderRacks.level;
  if (IsTieringSetting(name)) return feature::kTieredStorage.level;
  if (name == "balance_on_join" || name.starts_with("replace_")) return feature::kSelfHealing.level;
  if (name == "schema_validation") return feature::kSchemaValidation.level;
  if (name == "revision_min") return feature::kRevisionMin.level;
  if (name.ends_with("compaction_lag_ms_min") || name.ends_with("compaction_lag_ms_max") || name.ends_with(kTimestampBehindMax)) {
    return feature::kCompactionLag.level;
  }
  if (IsKafkaConfig(name) || name.ends_with(kKeyPlacement) || name == "node_replicas_max") return feature::kKafkaTopics.level;
  if (name.ends_with(kTransactionsSetting) || name.starts_with("transaction_")) return feature::kTransactions.level;
  if (name == kCleanup) return value == kCompact || value == kDelete ? feature::kCompactedTopics.level : feature::kStorageSettings.level;
  if (name == "topic.cleanup" || name == "disk_warn_percent" || name.ends_with("compression")) return feature::kStorageSettings.level;
  return name.ends_with("tombstone_retention_ms") ? feature::kCompactedTopics.level : 0;
}

Status Refused(std::string_view setting, std::string message) { return WrongField(setting, std::move(message)); }

bool KeysMayBeAnywhere(const Topic& topic) { return HasFreeKeyPlacement(topic) && topic.partitions.size() > 1; }

std::vector<std::string> WhenKeyPlacementIsFreed() {
  return {"Reading by key and conditions on keys need a partition from now on. key_placement cannot be changed back to hash."};
}

std::vector<std::string> WhenCompactionIsEnabled(const Topic& topic) {
  std::vector<std::string> sentences = {
      "Compaction keeps only the newest record of each key. Older ones are deleted permanently, and a tombstone deletes its key.",
      "New records without a key are refused. Existing ones stay until they are trimmed or expire.",
      "Reading by key begins when the existing records have been indexed."};
  if (KeysMayBeAnywhere(topic)) {
    sentences.emplace_back("Each partition is compacted by itself, and reading by key needs a partition.");
  } else if (topic.partitions.size() > 1) {
    sentences.emplace_back(
        "If partitions were added, or chosen by producers, a key may be in another partition than its own. Its newest record there "
        "stays for readers, but is not found by key, and new records do not replace it.");
  }
  return sentences;
}

std::vector<std::string> WhenCompactionIsDisabled() {
  return {"Compaction stops. Records that it has already deleted are not restored.", "Reading by key and conditions on keys are refused."};
}

}  // namespace

Status CheckLevel(const std::string& what, uint32_t needed, const Image& image) {
  if (image.feature_level() >= needed) return {};
  return Refuse(Refusal::kUnsupported, what + " needs feature level " + std::to_string(needed) + ", and the cluster is at " +
                                           std::to_string(image.feature_level()) +
                                           "; when all nodes run the new version, raise it with: flotilla cluster upgrade")
      .With("feature_level", image.feature_level())
      .With("needed", needed);
}

Topic WithSettings(Topic topic, const std::map<std::string, std::string>& set, const std::vector<std::string>& reset) {
  for (const auto& [name, value] : set) topic.configs.insert_or_assign(name, value);
  for (const std::string& name : reset) topic.configs.erase(name);
  return topic;
}

bool IsCompacted(const Topic& topic) { return CleanupOf(topic) != kDelete; }

bool HasFreeKeyPlacement(const Topic& topic) { return ValueIn(topic.configs, kKeyPlacement, kHashPlacement) != kHashPlacement; }

bool Inherits(const Topic& topic, std::string_view name, const Image& image) {
  if (name == "retention_ms" || name == "retention_bytes") return CleanupOf(topic) != kCompact;
  if (name == "compression") return !IsCompacted(topic) || image.feature_level() >= feature::kSegmentedCompaction.level;
  if (name == kTimestampBehindMax) return !IsDeadLetterTopic(topic);  // a dead letter keeps its record's timestamp
  return name != kCleanup && name != kKeyPlacement && name != kTransactionsSetting && name != kTieringSetting;
}

std::map<std::string, std::string> WithClusterCleanup(std::map<std::string, std::string> configs, const Image& image) {
  const std::string_view cleanup = ValueIn(image.cluster_configs, "topic.cleanup", kDelete);
  if (cleanup != kDelete) configs.emplace(kCleanup, cleanup);
  const std::string_view placement = ValueIn(image.cluster_configs, "topic.key_placement", kHashPlacement);
  if (placement != kHashPlacement) configs.emplace(kKeyPlacement, placement);
  if (ValueIn(image.cluster_configs, "topic.transactions", "false") == "true") configs.emplace(kTransactionsSetting, "true");
  return configs;
}

Status CheckKeySettings(const std::map<std::string, std::string>& configs, const Image& image) {
  for (const auto& [name, value] : configs) FLOTILLA_RETURN_IF_ERROR(CheckLevel("setting " + name, LevelOf(name, value), image));
  return {};
}

Status CheckFitsCleanup(const std::map<std::string, std::string>& configs, const Image& image) {
  const std::string_view cleanup = ValueIn(configs, kCleanup, kDelete);
  if (cleanup != kDelete && ValueIn(configs, "compression", "none") != "none") {
    FLOTILLA_RETURN_IF_ERROR(CheckLevel("compression in a compacted topic", feature::kSegmentedCompaction.level, image));
  }
  for (const char* name : {"retention_ms", "retention_bytes"}) {
    if (cleanup != kCompact || ValueIn(configs, name, "-1") == "-1") continue;
    return Refused(name, std::string(name) +
                             " is not for a topic with cleanup compact: it keeps the newest record of each key, however "
                             "old; unset it, or expire old keys with cleanup=delete,compact");
  }
  return {};
}

Status CheckCleanupChange(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset, const Topic& topic,
                          const Image& image) {
  const Topic after = WithSettings(topic, set, reset);
  if (IsCompacted(after) != IsCompacted(topic)) {
    if (topic.topic_namespace != kDefaultNamespace) return Refused(kCleanup, "system topics cannot be compacted; leave cleanup as it is");
    FLOTILLA_RETURN_IF_ERROR(CheckLevel("enabling or disabling compaction", feature::kSegmentedCompaction.level, image));
  }
  if (IsCompacted(topic) && IsCompacted(after) && KeysMayBeAnywhere(topic) && !HasFreeKeyPlacement(after)) {
    return Refused(kKeyPlacement, "key_placement cannot change from free to hash in a compacted topic with " +
                                      std::to_string(topic.partitions.size()) +
                                      " partitions, because its keys may be in any of them; copy the records to a new topic");
  }
  return CheckFitsCleanup({after.configs.begin(), after.configs.end()}, image);
}

std::vector<std::string> CleanupConsequences(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset,
                                             const Topic& topic, const Image& image) {
  const Topic after = WithSettings(topic, set, reset);
  if (IsCompacted(after) == IsCompacted(topic)) {
    const bool freed = IsCompacted(after) && KeysMayBeAnywhere(after) && !HasFreeKeyPlacement(topic);
    return freed ? WhenKeyPlacementIsFreed() : std::vector<std::string>();
  }
  std::vector<std::string> sentences = IsCompacted(after) ? WhenCompactionIsEnabled(after) : WhenCompactionIsDisabled();
  for (const char* name : {"retention_ms", "retention_bytes"}) {
    const std::string value = EffectiveSetting(image, after, name).value;
    if (value != "-1") {
      sentences.push_back("The oldest records expire by " + std::string(name) + "=" + value + ", also the only record of a key.");
    } else if (EffectiveSetting(image, topic, name).value != "-1") {
      sentences.push_back("Records no longer expire by " + std::string(name) + ".");
    }
  }
  return sentences;
}

Status CheckMayGrow(const Topic& topic) {
  if (!IsCompacted(topic) || HasFreeKeyPlacement(topic)) return {};
  return WrongField("partition_count", "topic " + Quoted(topic.name) +
                                           " is compacted, and keys would move to other partitions; create another "
                                           "one with more partitions and copy the records, or set key_placement=free");
}

Status CheckKeyDeterminesPartition(const Topic& topic) {
  if (!KeysMayBeAnywhere(topic)) return {};
  return Refused("partition", "topic " + Quoted(topic.name) + " has key_placement=free, so a key may be in any of its " +
                                  std::to_string(topic.partitions.size()) +
                                  " partitions; name the partition (in the CLI: --partition), or consume the topic")
      .With("topic", topic.name);
}

}  // namespace flotilla::metadata
