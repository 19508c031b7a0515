#include "client/copy/kafka/kafka_records.h"

#include <algorithm>
#include <span>
#include <utility>

#include "client/cpp/record_set_writer.h"
#include "client/gateway/kafka/admin/topic_configs.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

constexpr size_t kKafkaBatchBytesTarget = size_t{256} << 10;
constexpr int64_t kKafkaRecordBytesMax = int64_t{32} << 20;

client::RecordView ViewOfKafkaRecord(const KafkaRecord& record) {
  return {.key = record.key, .value = record.value, .headers = record.headers, .timestamp_ms = record.timestamp_ms};
}

// With LogAppendTime, the records of a batch share one timestamp.
bool ContinuesKafkaBatch(const KafkaRecord& previous, const KafkaRecord& next) {
  return next.offset == previous.offset + 1 && next.log_append_time == previous.log_append_time &&
         (!next.log_append_time || next.timestamp_ms == previous.timestamp_ms);
}

// The batch of as many of the first records as fit.
Batch NextKafkaBatch(std::span<const KafkaRecord> records, AppendTimeRange range, client::ChunkPool& pool) {
  std::vector<size_t> sizes;
  size_t bytes = 0;
  std::optional<int64_t> latest_ms;
  for (size_t i = 0; i < records.size(); ++i) {
    const size_t size = client::EncodedSize(ViewOfKafkaRecord(records[i]), !records[i].timestamp_ms);
    if (i > 0 && (bytes + size > kKafkaBatchBytesTarget || !ContinuesKafkaBatch(records[i - 1], records[i]))) break;
    sizes.push_back(size);
    bytes += size;
    if (records[i].timestamp_ms) latest_ms = std::max(latest_ms.value_or(INT64_MIN), *records[i].timestamp_ms);
  }
  client::RecordSetWriter writer(pool, bytes, bytes);
  for (size_t i = 0; i < sizes.size(); ++i) writer.Append(ViewOfKafkaRecord(records[i]), sizes[i], !records[i].timestamp_ms);

  Batch batch{.base_offset = records.front().offset, .record_count = writer.records()};
  if (range.age_ms_max > 0 && !records.front().log_append_time) range.min_ms = std::max(range.min_ms, range.now_ms - range.age_ms_max);
  batch.append_timestamp_ms = std::max(range.min_ms, std::min(latest_ms.value_or(range.now_ms), range.now_ms));
  // A held append time must not replace the records' timestamp.
  batch.append_time = records.front().log_append_time && batch.append_timestamp_ms == latest_ms;
  return WithRecords(batch, writer.Finish(), client::Codec::kNone);
}

gateway::kafka::ConfigEdit EditOfKafkaConfig(const KafkaConfig& config) {
  const bool too_large = config.name == "max.message.bytes" && ParseNumber<int64_t>(config.value) > kKafkaRecordBytesMax;
  return {.name = config.name, .value = too_large ? std::to_string(kKafkaRecordBytesMax) : config.value};
}

}  // namespace

Chunk ChunkOfKafkaRecords(int64_t first_offset, const std::vector<KafkaRecord>& records, AppendTimeRange range) {
  const auto pool = std::make_shared<client::ChunkPool>(0, 0);  // keeps nothing: each batch gets its exact size
  Chunk chunk{.first_offset = first_offset, .end_offset = records.back().offset + 1};
  for (std::span<const KafkaRecord> rest = records; !rest.empty();) {
    const Batch& batch = chunk.batches.emplace_back(NextKafkaBatch(rest, range, *pool));
    range.min_ms = batch.append_timestamp_ms;
    rest = rest.subspan(static_cast<size_t>(batch.record_count));
  }
  return chunk;
}

std::map<std::string, std::string> SettingsOfKafkaTopic(const std::vector<KafkaConfig>& configs) {
  const auto has_effect = [](const auto& setting) { return !setting.first.starts_with("kafka."); };
  const auto is_policy = [](const KafkaConfig& config) { return config.name == "cleanup.policy"; };
  std::vector<gateway::kafka::ConfigEdit> edits;
  for (const KafkaConfig& config : configs) {
    gateway::kafka::ConfigEdit edit = EditOfKafkaConfig(config);
    const Result<gateway::kafka::SettingsChange> alone = gateway::kafka::TranslateConfigEdits({}, {edit});
    if (alone.ok() && (config.set_on_topic || std::any_of(alone->set.begin(), alone->set.end(), has_effect)))
      edits.push_back(std::move(edit));
  }
  // Each edit is valid, and none depends on another.
  gateway::kafka::SettingsChange change = *gateway::kafka::TranslateConfigEdits({}, edits);
  gateway::kafka::OmitLevel9Defaults(change);  // the sink may have a lower feature level
  std::map<std::string, std::string> settings = std::move(change.set);
  // Without a value the sink's defaults would delete records that Kafka keeps.
  // So would the retention limits under a policy that has no equivalent, such as the empty list.
  if (settings.try_emplace("cleanup", "delete").second && std::any_of(configs.begin(), configs.end(), is_policy)) {
    settings["retention_ms"] = settings["retention_bytes"] = "-1";
  }
  settings.try_emplace("retention_ms", "-1");
  settings.try_emplace("retention_bytes", "-1");
  settings["key_placement"] = "free";
  settings["transactions"] = "true";
  return settings;
}

}  // namespace flotilla::copy
