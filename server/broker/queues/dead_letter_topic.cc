#include "server/broker/queues/dead_letter_topic.h"

#include <algorithm>
#include <limits>
#include <map>
#include <string>
#include <utility>

#include "server/coordinator/queues/dead_letter.h"
#include "server/errors/refusal.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/dead_letter_topics.h"
#include "server/metadata/topic_modes.h"
#include "server/metadata/topic_rules.h"
#include "server/metadata/transactional_topics.h"
#include "server/partition/batch.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

constexpr int64_t kDeadLetterRetentionMillis = int64_t{30} * 24 * 60 * 60 * 1000;
constexpr int64_t kUnlimitedRetention = std::numeric_limits<int64_t>::max();
// Beyond any timestamp in milliseconds, microseconds or nanoseconds, and the broker can still add its own time.
constexpr int64_t kLetterTimestampAheadMillis = int64_t{1} << 62;
// The tag and the length of a record in a RecordSet.
constexpr size_t kRecordFrameBytesMax = 5;

int64_t IntegerSetting(const metadata::Image& image, const metadata::Topic& topic, std::string_view name) {
  return metadata::IntegerOf(metadata::EffectiveSetting(image, topic, name));
}

int64_t RetentionMillisOf(const metadata::Image& image, const metadata::Topic& topic) {
  const int64_t retention_ms = IntegerSetting(image, topic, "retention_ms");
  return retention_ms < 0 ? kUnlimitedRetention : retention_ms;
}

std::string RetentionText(int64_t retention_ms) { return std::to_string(retention_ms == kUnlimitedRetention ? -1 : retention_ms); }

int64_t LetterBytesFor(size_t record_bytes) {
  return static_cast<int64_t>(std::min(record_bytes + queues::kDeadLetterOverheadBytes, partition::limits::kRecordBytesMax));
}

// The least that the settings of a dead-letter topic should be.
struct LetterSettings {
  std::set<std::string> sources;
  int64_t retention_ms = kDeadLetterRetentionMillis;
  int64_t record_bytes = 0;
};

LetterSettings SettingsFor(const DeadLetterNeeds& needs, const metadata::Image& image) {
  LetterSettings least{.sources = {}, .record_bytes = LetterBytesFor(needs.record_bytes)};
  for (const Uuid& id : needs.source_topics) {
    const metadata::Topic& source = *image.FindTopic(id);
    least.sources.insert(source.name);
    least.retention_ms = std::max(least.retention_ms, RetentionMillisOf(image, source));
    least.record_bytes =
        std::max(least.record_bytes, LetterBytesFor(static_cast<size_t>(IntegerSetting(image, source, "record_bytes_max"))));
  }
  return least;
}

v1::CreateTopicRequest DeadLetterTopicCreation(const std::string& name, const DeadLetterNeeds& needs, const metadata::Image& image) {
  const LetterSettings least = SettingsFor(needs, image);
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(name);
  request.set_partition_count(1);
  const uint32_t replicas = image.FindTopic(*needs.source_topics.begin())->replication_factor;
  if (metadata::CheckNewReplicas(replicas, image).ok()) request.set_replication_factor(static_cast<int32_t>(replicas));
  auto& config = *request.mutable_config();
  config[std::string(metadata::kTransactionsSetting)] = "true";
  config[std::string(metadata::kDeadLettersOfSetting)] = metadata::DeadLettersOfValue(least.sources);
  config["cleanup"] = "delete";
  config["retention_ms"] = RetentionText(least.retention_ms);
  config["record_bytes_max"] = std::to_string(least.record_bytes);
  config["batch_bytes_max"] = std::to_string(partition::kBatchRecordsBytesMax);
  // A letter keeps its record's timestamp, which its source may not have checked.
  config["timestamp_ahead_ms_max"] = std::to_string(kLetterTimestampAheadMillis);
  return request;
}

// Limits are raised only for a new source or a letter that does not fit, so an operator's lower values stay otherwise.
std::map<std::string, std::string> DeadLetterTopicChanges(const metadata::Topic& topic, const DeadLetterNeeds& needs,
                                                          const metadata::Image& image) {
  std::map<std::string, std::string> changes;
  if (!metadata::AcceptsTransactions(topic)) changes[std::string(metadata::kTransactionsSetting)] = "true";
  if (!metadata::IsDeadLetterTopic(topic)) return changes;
  LetterSettings least = SettingsFor(needs, image);
  const std::set<std::string> sources = metadata::DeadLetterSources(topic);
  least.sources.insert(sources.begin(), sources.end());
  const bool has_new_source = least.sources != sources;
  if (has_new_source) changes[std::string(metadata::kDeadLettersOfSetting)] = metadata::DeadLettersOfValue(least.sources);
  if (has_new_source && RetentionMillisOf(image, topic) < least.retention_ms) changes["retention_ms"] = RetentionText(least.retention_ms);
  const int64_t record_bytes_wanted = has_new_source ? least.record_bytes : LetterBytesFor(needs.record_bytes);
  if (IntegerSetting(image, topic, "record_bytes_max") < record_bytes_wanted)
    changes["record_bytes_max"] = std::to_string(least.record_bytes);
  return changes;
}

// Empty: the topic can take dead letters. `named`: the queue's settings name it.
std::string DeadLetterTopicProblem(const metadata::Topic& topic, bool named, const metadata::Image& image) {
  if (metadata::IsCompacted(topic)) return "is compacted, so it would lose dead letters;";
  if (metadata::ModeStateOf(topic).mode != metadata::TopicMode::kWritable) return "is read-only or a copy;";
  if (metadata::IsDeadLetterTopic(topic) || security::ModeOf(image) != security::Mode::kOn) return {};
  if (!named)
    return "lacks the setting dead_letters_of, so users who may not read the jobs might read it; set that to the queue's topics, or";
  // Naming the topic needs only `write` on it. The setting needs `alter`, and cannot be turned off again.
  if (metadata::AcceptsTransactions(topic)) return {};
  return "does not accept transactions; run `flotilla topic alter " + topic.name + " --set transactions=true`, or";
}

Status CheckDeadLetterTopic(const queues::Queue& queue, const metadata::Topic& topic, const metadata::Image& image) {
  const std::string problem = queue.FindSource({.topic = topic.id})
                                  ? "is one of the queue's own topics;"
                                  : DeadLetterTopicProblem(topic, !queue.settings().dead_letter_topic().empty(), image);
  if (problem.empty()) return {};
  return Status(Reason::kInvalidArgument, "topic " + Quoted(topic.name) + " " + problem +
                                              " choose another topic with: flotilla queue alter " + queue.name() +
                                              " --dead-letter-topic TOPIC");
}

}  // namespace

Status CheckNamedDeadLetterTopic(const std::string& name, const metadata::Image& image) {
  const metadata::Topic* topic = image.FindTopic(metadata::kDefaultNamespace, name);
  const std::string problem = topic == nullptr ? "" : DeadLetterTopicProblem(*topic, /*named=*/true, image);
  if (problem.empty()) return {};
  return WrongField("dead_letter_topic", "topic " + Quoted(name) + " " + problem + " choose another dead-letter topic");
}

Result<DeadLetterTopicPlan> PlanDeadLetterTopic(const queues::Queue& queue, const DeadLetterNeeds& needs, const metadata::Image& image) {
  const metadata::Topic* topic = image.FindTopic(metadata::kDefaultNamespace, queue.dead_letter_topic());
  if (topic == nullptr) return DeadLetterTopicPlan(DeadLetterTopicCreation(queue.dead_letter_topic(), needs, image));
  FLOTILLA_RETURN_IF_ERROR(CheckDeadLetterTopic(queue, *topic, image));
  if (const std::map<std::string, std::string> changes = DeadLetterTopicChanges(*topic, needs, image); !changes.empty()) {
    v1::UpdateConfigRequest request;
    request.mutable_resource()->mutable_topic()->set_topic_id(topic->id.ToString());
    request.mutable_set_values()->insert(changes.begin(), changes.end());
    // Another queue may add its sources at the same time.
    request.set_expected_version(static_cast<int64_t>(topic->config_version));
    return DeadLetterTopicPlan(std::move(request));
  }
  const size_t batch_bytes =
      std::min(static_cast<size_t>(IntegerSetting(image, *topic, "batch_bytes_max")), partition::kTransactionalRecordsBytesMax);
  const size_t record_bytes = std::min(static_cast<size_t>(IntegerSetting(image, *topic, "record_bytes_max")),
                                       batch_bytes - std::min(batch_bytes, kRecordFrameBytesMax));
  return DeadLetterTopicPlan(
      DeadLetterTarget{.topic = topic->id, .name = topic->name, .record_bytes_max = record_bytes, .batch_bytes_max = batch_bytes});
}

}  // namespace flotilla::broker
