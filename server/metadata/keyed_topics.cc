#include "server/metadata/keyed_topics.h"

#include <utility>

namespace flotilla::metadata {
namespace {

constexpr std::string_view kCleanup = "cleanup";
constexpr std::string_view kCompact = "compact";
constexpr std::string_view kDelete = "delete";

template <typename Settings>
std::string_view ValueIn(const Settings& configs, std::string_view name, std::string_view otherwise) {
  const auto setting = configs.find(std::string(name));
  return setting == configs.end() ? otherwise : std::string_view(setting->second);
}

std::string_view CleanupOf(const Topic& topic) { return ValueIn(topic.configs, kCleanup, kDelete); }

uint32_t LevelOf(std::string_view name, std::string_view value) {
  if (name == kCleanup) return value == kCompact || value == kDelete ? kKeyedTopicsLevel : kExpiringKeysLevel;
  if (name == "topic.cleanup" || name == "disk_warn_percent" || name.ends_with("compression")) return kExpiringKeysLevel;
  return name.ends_with("tombstone_retention_ms") ? kKeyedTopicsLevel : 0;
}

Status Refused(std::string_view setting, std::string message) {
  return Status(Reason::kInvalidArgument, std::move(message)).With("field", std::string(setting));
}

}  // namespace

bool KeepsKeys(const Topic& topic) { return CleanupOf(topic) != kDelete; }

bool Inherits(const Topic& topic, std::string_view name) {
  if (name == "retention_ms" || name == "retention_bytes") return CleanupOf(topic) != kCompact;
  if (name == "compression") return !KeepsKeys(topic);
  return name != kCleanup;
}

std::map<std::string, std::string> WithClusterCleanup(std::map<std::string, std::string> configs, const Image& image) {
  const std::string_view cleanup = ValueIn(image.cluster_configs, "topic.cleanup", kDelete);
  if (cleanup != kDelete) configs.emplace(kCleanup, cleanup);
  return configs;
}

Status CheckKeySettings(const std::map<std::string, std::string>& configs, const Image& image) {
  for (const auto& [name, value] : configs) {
    const uint32_t needed = LevelOf(name, value);
    if (image.feature_level() >= needed) continue;
    return Refuse(Refusal::kUnsupported, "setting " + name + " needs feature level " + std::to_string(needed) + ", and the cluster is at " +
                                             std::to_string(image.feature_level()) +
                                             "; when all nodes run the new version, raise it with: flotilla cluster upgrade")
        .With("feature_level", image.feature_level())
        .With("needed", needed);
  }
  return {};
}

Status CheckFitsCleanup(const std::map<std::string, std::string>& configs) {
  const std::string_view cleanup = ValueIn(configs, kCleanup, kDelete);
  if (cleanup != kDelete && ValueIn(configs, "compression", "none") != "none") {
    return Refused("compression", "compression is not for a topic that keeps keys: it stores records plain, to find each by its key");
  }
  for (const char* name : {"retention_ms", "retention_bytes"}) {
    if (cleanup != kCompact || ValueIn(configs, name, "-1") == "-1") continue;
    return Refused(name, std::string(name) +
                             " is not for a topic with cleanup compact: it keeps the newest record of each key, however "
                             "old; unset it, or let old keys go with cleanup=delete,compact");
  }
  return {};
}

Status CheckCleanupChange(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset, const Topic& topic) {
  std::map<std::string, std::string> after = set;
  after.insert(topic.configs.begin(), topic.configs.end());
  for (const std::string& name : reset) after.erase(name);
  const std::string next(ValueIn(after, kCleanup, kDelete));
  if ((next != kDelete) == KeepsKeys(topic)) return CheckFitsCleanup(after);
  const std::string why =
      KeepsKeys(topic)
          ? " keeps keys, and that stays: whoever reads it by key would fail. To let old keys go, set cleanup=delete,compact. Otherwise"
          : " does not keep keys, and that stays: its records may have no key, or one key in several partitions. Instead";
  return Refused(
      kCleanup,
      "topic " + Quoted(topic.name) + why + " create another one with --set cleanup=" + next +
          " and copy the records: flotilla consume OLD --json --until-end | jq -c 'del(.partition)' | flotilla produce NEW --jsonl");
}

Status CheckMayGrow(const Topic& topic) {
  if (!KeepsKeys(topic)) return {};
  return Status(Reason::kInvalidArgument,
                "topic " + Quoted(topic.name) +
                    " keeps the newest record of each key, and keys would move to other partitions; create another "
                    "one with more partitions and copy the records")
      .With("field", "partition_count");
}

}  // namespace flotilla::metadata
