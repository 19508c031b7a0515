#include "client/gateway/kafka/records/record_errors.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "client/gateway/kafka/admin/topic_settings.h"
#include "client/gateway/kafka/records/transcoding.h"
#include "client/gateway/kafka/wire/produce_records.h"
#include "storage/base/text.h"

namespace flotilla::gateway::kafka {
namespace {

wire::RecordRules RulesOf(const TopicSettings& topic, int64_t now_ms) {
  SettingValues settings = topic.settings.topic;
  for (const SettingValues& layer : {topic.settings.cluster, topic.settings.defaults}) settings.insert(layer.begin(), layer.end());
  wire::RecordRules rules{.needs_key = settings["cleanup"].contains("compact")};
  if (rules.needs_key && settings["key_placement"] == "hash") rules.partition_count = topic.partition_count;
  if (settings["timestamp_type"] == "append") return rules;
  const int64_t behind_ms = ParseNumber<int64_t>(settings["timestamp_behind_ms_max"]).value_or(-1);
  const int64_t ahead_ms = ParseNumber<int64_t>(settings["timestamp_ahead_ms_max"]).value_or(INT64_MAX);
  if (behind_ms >= 0) rules.timestamp_ms_min = now_ms - behind_ms;
  rules.timestamp_ms_max = now_ms + std::min(ahead_ms, INT64_MAX - now_ms);
  return rules;
}

}  // namespace

Task<void> NameInvalidRecords(Context& context, const std::vector<RejectedBatch>& batches, size_t count_max) {
  std::string topic;
  wire::RecordRules topic_rules;
  for (const RejectedBatch& batch : batches) {
    if (count_max == 0) break;
    // A node's error shows that the client may write to the topic, and so may learn its limits.
    if (!batch.error.ok() && batch.topic != topic) {
      topic = batch.topic;
      Caller gateway = Caller::Gateway(context.caller().stop);
      const client::Result<TopicSettings> settings = co_await ReadTopicSettings(context, gateway, topic);
      topic_rules = settings.ok() ? RulesOf(*settings, context.loop().clock().WallMillis()) : wire::RecordRules();
    }
    wire::RecordRules rules = batch.error.ok() ? wire::RecordRules() : topic_rules;
    rules.partition = batch.result->index;
    // The node's clock decides, and its error has the limit that a timestamp has crossed.
    const std::optional<int64_t> timestamp_ms = ParseNumber<int64_t>(batch.error.Metadata("timestamp_ms").value_or(""));
    const std::optional<int64_t> limit_ms = ParseNumber<int64_t>(batch.error.Metadata("limit_ms").value_or(""));
    if (timestamp_ms && limit_ms) (*timestamp_ms < *limit_ms ? rules.timestamp_ms_min : rules.timestamp_ms_max) = *limit_ms;
    const bool compressed = wire::IsCompressedBatch(batch.records);
    std::optional<MemoryBudget::Reservation> memory = MemoryBudget::Reservation();
    if (compressed) memory = co_await context.ReserveDecompressionMemory(wire::kBatchBytesMax);
    if (!memory.has_value()) break;
    wire::InvalidRecords invalid;
    const Task<void> search = RunTranscoding(context.workers(), compressed ? wire::kBatchBytesMax : batch.records.size(),
                                             [&] { invalid = wire::FindInvalidRecords(batch.records, rules, count_max); });
    co_await search;
    if (invalid.errors.empty()) continue;
    count_max -= invalid.errors.size();
    batch.result->error_code = invalid.code;
    batch.result->record_errors = std::move(invalid.errors);
  }
}

}  // namespace flotilla::gateway::kafka
