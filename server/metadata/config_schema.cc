#include "server/metadata/config_schema.h"

#include <algorithm>
#include <array>
#include <limits>
#include <vector>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/dead_letter_topics.h"
#include "server/metadata/leader_racks.h"
#include "server/metadata/limits.h"
#include "server/metadata/tiered_topics.h"
#include "storage/base/text.h"

namespace flotilla::metadata {
namespace {

constexpr std::string_view kTopicPrefix = "topic.";
constexpr std::string_view kKafkaPrefix = "kafka.";
constexpr std::string_view kNodeReplicasMax = "node_replicas_max";
constexpr int64_t kNoEnd = std::numeric_limits<int64_t>::max();
constexpr int64_t kMiB = 1024 * 1024;
// What an entry leaves for the records of a batch: its header takes 40 bytes.
constexpr int64_t kBatchBytesMax = 8 * kMiB - 40;

constexpr std::array kKeys = {
    ConfigKey{.name = "balance_on_join",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kBoolean,
              .default_value = "false",
              .doc = "Whether the cluster balances its replicas when a new node joins, within move_rate_bytes."},
    ConfigKey{.name = "batch_bytes_max",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "8388568",
              .min = 1,
              .max = kBatchBytesMax,
              .doc = "The maximum size of a produced batch, in bytes, as the producer sends it."},
    ConfigKey{.name = "cleanup",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "delete",
              .choices = "compact|compact,delete|delete|delete,compact",
              .doc = "The cleanup policy. delete: retention deletes the oldest records, regardless of their keys. compact: compaction "
                     "keeps the newest record of each key, and records can be read by key. delete,compact: the topic is compacted, and "
                     "retention also deletes the oldest keys. The policy of a topic can be changed; the cluster setting applies only to "
                     "new topics."},
    ConfigKey{.name = "compaction_lag_ms_max",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 1,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "How long a record may stay after a newer one with its key was appended, in milliseconds. A value below 5 seconds, "
                     "or below twice compaction_lag_ms_min, acts as that. -1 means no limit."},
    ConfigKey{.name = "compaction_lag_ms_min",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "0",
              .min = 0,
              .max = kNoEnd,
              .doc = "How long compaction keeps a record after a newer one with its key was appended, in milliseconds. It can stay twice "
                     "as long. Reading by key always returns the newest record."},
    ConfigKey{.name = "compression",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "none",
              .choices = "lz4|none|zstd",
              .doc = "The codec with which the broker compresses uncompressed batches before it stores them. Kafka's consumers get "
                     "the codec that a topic itself sets."},
    ConfigKey{.name = kDeadLettersOfSetting,
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kTopicList,
              .default_value = "",
              .topic_only = true,
              .doc = "The topics whose dead letters this topic holds, separated by commas. A queue sets it on its dead-letter topic. A "
                     "user may read the topic with permission to read all of those, or with a grant on its exact name. No subscription "
                     "by prefix matches it. There is no cluster setting."},
    ConfigKey{.name = "default_partition_count",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "3",
              .min = 1,
              .max = 10'000,
              .doc = "The number of partitions of a topic that is created without a partition count."},
    ConfigKey{.name = "default_replication_factor",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "3",
              .min = 1,
              .max = 5,
              .choices = "1|3|5",
              .doc = "The replication factor of a topic that is created without one. A cluster with fewer nodes than this uses 1."},
    ConfigKey{.name = "delete_grace_ms",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "86400000",
              .min = 0,
              .max = int64_t{3650} * 24 * 60 * 60 * 1000,
              .doc = "How long a deleted topic can be undeleted, in milliseconds. Its records are purged earlier if a disk is nearly full. "
                     "0 purges them immediately."},
    ConfigKey{.name = "disk_warn_percent",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "90",
              .min = 1,
              .max = 100,
              .doc = "The disk usage, in percent, above which cluster health and metrics warn about a node."},
    ConfigKey{.name = "key_placement",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "hash",
              .choices = "free|hash",
              .doc = "Where a compacted topic accepts a key. hash: only in the partition that the partitioner chooses. free: in any "
                     "partition, as in Kafka; partitions can be added, and reading by key needs a partition. The cluster setting applies "
                     "only to new topics."},
    ConfigKey{.name = kLeaderRacksSetting,
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kRackList,
              .default_value = "",
              .doc = "The racks whose nodes should lead the topic's partitions, separated by commas. Other replicas lead while those are "
                     "down. Empty means any rack."},
    ConfigKey{.name = "local_retention_bytes",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 0,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "The size of a tiered partition's local log above which its oldest uploaded records are evicted from the disks, in "
                     "bytes. -1 means no limit."},
    ConfigKey{.name = "local_retention_ms",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "86400000",
              .min = 0,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "How long an uploaded record of a tiered topic stays on the disks, in milliseconds, counted from its append time. -1 "
                     "means no limit. A nearly full disk evicts it earlier."},
    ConfigKey{.name = "move_copies_local",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kBoolean,
              .default_value = "false",
              .doc = "Whether a new replica of a tiered partition copies the whole local log. If not, all replicas first evict what is "
                     "uploaded."},
    ConfigKey{.name = "move_rate_bytes",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "104857600",
              .min = 64 * 1024,
              .max = int64_t{1} << 40,
              .doc = "The maximum rate at which a node sends data to new replicas that are catching up, in bytes per second. A lower rate "
                     "leaves more bandwidth to clients and makes a reassignment take longer."},
    ConfigKey{.name = kNodeReplicasMax,
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "10000",
              .min = 100,
              .max = limits::kReplicasPerNodeMax,
              .doc = "The maximum number of replicas on a node, including those of system topics and deleted topics. A lower value "
                     "removes no replica. Below feature level 6 the limit is 1,000."},
    ConfigKey{.name = "record_bytes_max",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "1048576",
              .min = 1,
              .max = 32 * kMiB,
              .doc = "The maximum size of a serialized record, in bytes. A request is limited to 8 MiB, so a larger record must be sent "
                     "compressed. For Kafka's clients it limits the compressed batch, as max.message.bytes does."},
    ConfigKey{.name = "replace_dead_nodes_ms",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 1000,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "How long a node may be dead or in a crash loop before it is removed and its replicas are rebuilt on the others, "
                     "in milliseconds. The others must have the disk space and the racks for them. -1 means never."},
    ConfigKey{.name = "replace_wiped_nodes",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kBoolean,
              .default_value = "false",
              .doc = "Whether a node that joins with the name and the peer address of a dead node replaces that node: the dead node's "
                     "replicas are rebuilt, and it is removed."},
    ConfigKey{.name = "retention_bytes",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 1,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "The size of a partition above which its oldest records are deleted, in bytes. At least this much is retained. -1 "
                     "means no limit."},
    ConfigKey{.name = "retention_ms",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 1000,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "How long a record is retained, in milliseconds, counted from its append time and not from its own timestamp. -1 "
                     "means no limit."},
    ConfigKey{.name = "revision_min",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "0",
              .min = 0,
              .max = 9'000'000'000'000'000,  // below 2^53, which JSON and JavaScript keep exact
              .doc = "New fencing tokens and key revisions are larger than this. A restore or a promotion raises it to the time in "
                     "microseconds. Lowering it does not lower them."},
    ConfigKey{.name = "schema_validation",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "off",
              .choices = "id|off|payload",
              .topic_only = true,
              .doc = "What gateways check in the records of Kafka and HTTP clients. id: the schema id belongs to the topic's subject. "
                     "payload: the record also decodes by that schema. Native producers bypass it. There is no cluster setting."},
    ConfigKey{.name = kTierClaimSetting,
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "0",
              .min = 0,
              .max = kNoEnd,
              .doc = "Each change makes the cluster write its marker to the object store once, even if the marker is missing or belongs "
                     "to a clone of the cluster. flotilla tier claim sets it to the time in milliseconds."},
    ConfigKey{.name = kTieringSetting,
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "off",
              .choices = "off|on|paused",
              .doc = "Whether the topic's records move to the cluster's object store. paused: uploads and evictions stop, and all records "
                     "stay readable. It cannot be turned off again, and is not for compacted topics. The cluster setting applies "
                     "only to new topics that are neither compacted nor copies."},
    ConfigKey{.name = "timestamp_ahead_ms_max",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "3600000",
              .min = 0,
              .max = kNoEnd,
              .doc = "How far a record's timestamp may be ahead of the broker's clock, in milliseconds. A record with a later timestamp is "
                     "rejected."},
    ConfigKey{.name = "timestamp_behind_ms_max",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "-1",
              .min = 0,
              .max = kNoEnd,
              .unlimited = true,
              .doc = "How far a record's timestamp may be behind the broker's clock, in milliseconds. A record with an earlier timestamp "
                     "is rejected. -1 means no limit. The cluster setting does not apply to dead-letter topics."},
    ConfigKey{.name = "timestamp_type",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kChoice,
              .default_value = "create",
              .choices = "append|create",
              .doc = "Which timestamp a record has. create: the timestamp that the producer set. append: the broker's time at the append."},
    ConfigKey{.name = "tombstone_retention_ms",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "86400000",
              .min = 0,
              .max = int64_t{1} << 50,
              .doc = "How long a compacted topic retains a tombstone after compaction has removed the older records of its key, in "
                     "milliseconds."},
    ConfigKey{.name = "transaction_timeout_ms_max",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "3600000",
              .min = 1000,
              .max = int64_t{7} * 24 * 60 * 60 * 1000,
              .doc = "The largest transaction timeout that a producer may request, in milliseconds. An open transaction can hold back "
                     "readers for this long."},
    ConfigKey{.name = "transaction_warn_ms",
              .scope = ConfigScope::kCluster,
              .type = ConfigType::kInteger,
              .default_value = "300000",
              .min = 1000,
              .max = int64_t{7} * 24 * 60 * 60 * 1000,
              .doc = "The age of an unfinished transaction above which cluster health warns about it, in milliseconds."},
    ConfigKey{.name = "transactions",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kBoolean,
              .default_value = "false",
              .doc = "Whether transactions may write to the topic. Readers then wait for open transactions and see offset gaps, and "
                     "conditions on keys are refused. It cannot be turned off again. The cluster setting applies only to new topics."},
    ConfigKey{.name = "upload_interval_ms",
              .scope = ConfigScope::kTopic,
              .type = ConfigType::kInteger,
              .default_value = "600000",
              .min = 1000,
              .max = kNoEnd,
              .doc = "How long records of a tiered topic wait for their upload if they do not fill an object, in milliseconds. A restore "
                     "from the object store loses up to this much."},
};

constexpr bool Sorted() {
  for (size_t i = 1; i < kKeys.size(); ++i) {
    if (kKeys[i - 1].name >= kKeys[i].name) return false;
  }
  return true;
}
static_assert(Sorted());

std::string_view ScopeName(ConfigScope scope) { return scope == ConfigScope::kTopic ? "a topic" : "the cluster"; }

std::string NameIn(ConfigScope scope, const ConfigKey& key) {
  const bool prefixed = scope == ConfigScope::kCluster && key.scope == ConfigScope::kTopic;
  return prefixed ? std::string(kTopicPrefix) + std::string(key.name) : std::string(key.name);
}

bool IsIn(ConfigScope scope, const ConfigKey& key) { return scope == ConfigScope::kCluster ? key.InCluster() : key.scope == scope; }

// Sorted, so that Kafka's min.compaction.lag.ms has those of compaction_lag_ms_min.
std::vector<std::string_view> WordsOfSetting(std::string_view name) {
  std::vector<std::string_view> words;
  for (size_t start = 0, end = 0; start < name.size(); start = end + 1) {
    end = std::min(name.find_first_of("._-", start), name.size());
    words.push_back(name.substr(start, end - start));
  }
  std::ranges::sort(words);
  return words;
}

// The name in the scope that is most like `name`.
std::string MostAlike(ConfigScope scope, std::string_view name) {
  static constexpr size_t kComparedBytesMax = 128;
  name = name.substr(0, kComparedBytesMax);
  std::string best;
  size_t best_distance = std::numeric_limits<size_t>::max();
  for (const ConfigKey& key : kKeys) {
    if (!IsIn(scope, key)) continue;
    const std::string candidate = NameIn(scope, key);
    const size_t distance = WordsOfSetting(name) == WordsOfSetting(candidate) ? 0 : EditDistance(name, candidate);
    if (distance >= best_distance) continue;
    best = candidate;
    best_distance = distance;
  }
  return best;
}

std::optional<int64_t> ParseInteger(std::string_view text) {
  const std::optional<int64_t> number = ParseNumber<int64_t>(text);
  // One text per number, so that equal settings look equal.
  return number && text == std::to_string(*number) ? number : std::nullopt;
}

bool IsChoice(std::string_view choices, std::string_view value) {
  while (!choices.empty()) {
    const size_t bar = choices.find('|');
    if (choices.substr(0, bar) == value) return true;
    if (bar == std::string_view::npos) return false;
    choices.remove_prefix(bar + 1);
  }
  return false;
}

bool Accepts(const ConfigKey& key, std::string_view value) {
  if (!key.choices.empty()) return IsChoice(key.choices, value);
  if (key.type == ConfigType::kBoolean) return value == "true" || value == "false";
  const std::optional<int64_t> number = ParseInteger(value);
  return number && ((key.min <= *number && *number <= key.max) || (key.unlimited && *number == -1));
}

Status CheckKafkaConfigName(std::string_view name) {
  const bool valid = name.size() > kKafkaPrefix.size() && name.size() <= limits::kKafkaConfigNameBytesMax &&
                     name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") == std::string_view::npos;
  if (valid) return {};
  return WrongField("config", Quoted(name) + " is not the name of a Kafka config; write \"kafka.\" and a-z 0-9 . _ -, at most " +
                                  std::to_string(limits::kKafkaConfigNameBytesMax) + " characters in all");
}

Status CheckKafkaConfigValue(std::string_view name, std::string_view value) {
  if (value.size() <= limits::kKafkaConfigValueBytesMax) return {};
  return OverLimit(name,
                   "the value of setting " + std::string(name) + " has " + std::to_string(value.size()) + " bytes; the limit is " +
                       std::to_string(limits::kKafkaConfigValueBytesMax),
                   value.size(), limits::kKafkaConfigValueBytesMax);
}

}  // namespace

bool IsKafkaConfig(std::string_view name) { return name.starts_with(kKafkaPrefix); }

std::string ConfigKey::Range() const {
  if (!choices.empty()) return std::string(choices);
  if (type == ConfigType::kBoolean) return "false|true";
  if (type == ConfigType::kTopicList) return "TOPIC,...";
  if (type == ConfigType::kRackList) return "RACK,...";
  return (unlimited ? "-1|" : "") + std::to_string(min) + ".." + (max == kNoEnd ? "" : std::to_string(max));
}

std::span<const ConfigKey> ConfigKeys() { return kKeys; }

const ConfigKey* FindConfigKey(ConfigScope scope, std::string_view name) {
  ConfigScope wanted = scope;
  if (scope == ConfigScope::kCluster && name.starts_with(kTopicPrefix)) {
    name.remove_prefix(kTopicPrefix.size());
    wanted = ConfigScope::kTopic;
  }
  for (const ConfigKey& key : kKeys) {
    if (key.scope == wanted && key.name == name && IsIn(scope, key)) return &key;
  }
  return nullptr;
}

Status CheckConfigName(ConfigScope scope, std::string_view name) {
  if (scope == ConfigScope::kTopic && IsKafkaConfig(name)) return CheckKafkaConfigName(name);
  if (FindConfigKey(scope, name) != nullptr) return {};
  return Refuse(Refusal::kUnknownConfig,
                std::string(ScopeName(scope)) + " has no setting " + Quoted(name) + "; did you mean \"" + MostAlike(scope, name) + "\"?")
      .With("name", std::string(name.substr(0, 128)));
}

Status CheckConfig(ConfigScope scope, std::string_view name, std::string_view value) {
  FLOTILLA_RETURN_IF_ERROR(CheckConfigName(scope, name));
  if (IsKafkaConfig(name)) return CheckKafkaConfigValue(name, value);
  const ConfigKey& key = *FindConfigKey(scope, name);
  if (key.type == ConfigType::kTopicList) return CheckDeadLettersOf(value);
  if (key.type == ConfigType::kRackList) return CheckLeaderRacks(value);
  if (Accepts(key, value)) return {};
  const bool misspelled = key.type == ConfigType::kInteger && !ParseInteger(value);
  return Status(Reason::kInvalidArgument, "setting " + std::string(name) + " cannot be " + Quoted(value) + "; it takes " + key.Range() +
                                              (misspelled ? ", as a whole number in decimal digits without leading zeros" : ""))
      .With("field", std::string(name))
      .With("range", key.Range());
}

Setting EffectiveSetting(const Image& image, const Topic& topic, std::string_view name) {
  const ConfigKey* key = FindConfigKey(ConfigScope::kTopic, name);
  CHECK(key != nullptr) << "no topic setting " << name;
  if (auto at = topic.configs.find(name); at != topic.configs.end()) return {at->second, ConfigSource::kTopic};
  if (key->topic_only || !Inherits(topic, name, image)) return {std::string(key->default_value), ConfigSource::kDefault};
  return EffectiveSetting(image, NameIn(ConfigScope::kCluster, *key));
}

Setting EffectiveSetting(const Image& image, std::string_view name) {
  const ConfigKey* key = FindConfigKey(ConfigScope::kCluster, name);
  CHECK(key != nullptr) << "no cluster setting " << name;
  if (name == kNodeReplicasMax && image.feature_level() < feature::kKafkaTopics.level) {
    return {std::to_string(limits::kReplicasPerNodeBeforeSetting), ConfigSource::kDefault};
  }
  if (auto at = image.cluster_configs.find(name); at != image.cluster_configs.end()) {
    return {at->second, ConfigSource::kCluster};
  }
  return {std::string(key->default_value), ConfigSource::kDefault};
}

int64_t IntegerOf(const Setting& setting) {
  const std::optional<int64_t> number = ParseInteger(setting.value);
  CHECK(number.has_value()) << setting.value;
  return *number;
}

uint64_t NodeReplicasMax(const Image& image) { return static_cast<uint64_t>(IntegerOf(EffectiveSetting(image, kNodeReplicasMax))); }

}  // namespace flotilla::metadata
