#include "client/cli/retention_preview.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <string_view>

#include "client/cli/pages.h"
#include "client/cli/queue_preview.h"
#include "client/cli/security_calls.h"
#include "client/text/text.h"
#include "flotilla/v1/consume.pb.h"

namespace flotilla::cli {
namespace {

constexpr std::string_view kTopicDefaultPrefix = "topic.";

std::string TopicSettingName(std::string_view name) {
  return std::string(name.starts_with(kTopicDefaultPrefix) ? name.substr(kTopicDefaultPrefix.size()) : name);
}

// The cluster's `topic.cleanup` is for new topics only.
bool LimitsRecords(std::string_view name) {
  return name == "cleanup" || TopicSettingName(name) == "retention_ms" || TopicSettingName(name) == "retention_bytes";
}

// Keyed by the topic setting's name, without the "topic." prefix.
using TopicSettings = std::map<std::string, std::string>;

TopicSettings TopicSettingsOf(const google::protobuf::RepeatedPtrField<v1::ConfigEntry>& entries) {
  TopicSettings settings;
  for (const v1::ConfigEntry& entry : entries) settings[TopicSettingName(entry.name())] = entry.value();
  return settings;
}

// The limits that a change lowers.
struct LoweredLimits {
  std::optional<int64_t> retention_ms;
  std::optional<int64_t> retention_bytes;
  bool starts_compaction = false;
  bool compacted = false;  // before the change: offsets have gaps

  bool any() const { return retention_ms || retention_bytes || starts_compaction; }
};

LoweredLimits LoweredLimitsOf(TopicSettings before, TopicSettings after) {
  const auto lowered = [&](const std::string& name) {
    const std::optional<int64_t> old_limit = ParseWholeNumber(before[name]);  // absent for -1
    const std::optional<int64_t> new_limit = ParseWholeNumber(after[name]);
    return old_limit && new_limit >= old_limit ? std::nullopt : new_limit;
  };
  const auto compacts = [](const std::string& cleanup) { return cleanup.contains("compact"); };
  return {.retention_ms = lowered("retention_ms"),
          .retention_bytes = lowered("retention_bytes"),
          .starts_compaction = compacts(after["cleanup"]) && !compacts(before["cleanup"]),
          .compacted = compacts(before["cleanup"])};
}

// The lowered cluster limits that a topic inherits.
LoweredLimits InheritedLimits(const LoweredLimits& cluster, const v1::Topic& topic) {
  const auto& own = topic.config();
  const std::string cleanup = own.contains("cleanup") ? own.at("cleanup") : "delete";
  if (cleanup == "compact") return {};
  return {.retention_ms = own.contains("retention_ms") ? std::nullopt : cluster.retention_ms,
          .retention_bytes = own.contains("retention_bytes") ? std::nullopt : cluster.retention_bytes,
          .starts_compaction = false,
          .compacted = cleanup != "delete"};
}

// The first offset that stays is in [low, high].
struct OffsetBounds {
  int64_t low = 0;
  int64_t high = 0;
};

// The batch at `offset`, or the next one after a gap.
std::optional<v1::RecordBatch> FetchOneBatch(Session& session, const v1::PartitionDetails& details, int64_t offset, Duration timeout) {
  v1::FetchRequest request;
  request.set_max_bytes(1);
  request.set_max_wait_ms(0);
  request.add_accepted_codecs(v1::CODEC_LZ4);
  request.add_accepted_codecs(v1::CODEC_ZSTD);
  v1::FetchPartition& partition = *request.add_partitions();
  *partition.mutable_topic() = details.topic();
  partition.set_partition(details.partition().partition());
  partition.mutable_start()->set_offset(offset);
  v1::FetchResponse response;
  if (!session.Call(request, &response, {.timeout = timeout}).ok()) return std::nullopt;
  if (response.partitions().empty() || response.partitions(0).batches().empty()) return std::nullopt;
  return response.partitions(0).batches(0);
}

OffsetBounds FindFirstRetained(Session& session, const v1::PartitionDetails& details, int64_t cutoff_ms, MonotonicTime deadline) {
  OffsetBounds bounds{.low = details.log_start_offset(), .high = details.high_watermark()};
  if (details.oldest_append_time_ms() > std::max<int64_t>(cutoff_ms, 0)) return {.low = bounds.low, .high = bounds.low};
  // The newest batch first: often all records are too old.
  for (int64_t offset = bounds.high - 1; bounds.low < bounds.high; offset = bounds.low + (bounds.high - bounds.low) / 2) {
    const Duration left = deadline - SystemClock().Now();
    if (left <= Duration::zero() || session.interrupted()) break;
    const std::optional<v1::RecordBatch> batch = FetchOneBatch(session, details, offset, left);
    if (!batch) break;
    if (batch->append_timestamp_ms() <= cutoff_ms) {
      bounds.low = std::clamp(batch->base_offset() + batch->record_count(), offset + 1, bounds.high);
    } else {
      bounds.high = std::clamp(batch->base_offset(), bounds.low, offset);
    }
  }
  return bounds;
}

// Summed over partitions.
struct DeletionEstimate {
  int64_t records_total = 0;
  int64_t bytes_total = 0;
  int64_t records = 0;
  int64_t bytes = 0;
  bool upper_bound = false;
  int partitions_unknown = 0;
  std::map<int32_t, int64_t> first_retained = {};  // by partition
};

void EstimatePartition(Session& session, const v1::PartitionDetails& details, const LoweredLimits& limits, MonotonicTime deadline,
                       DeletionEstimate* estimate) {
  if (!details.leader_answered()) ++estimate->partitions_unknown;
  const int64_t records = details.high_watermark() - details.log_start_offset();
  if (records <= 0) return;
  const int64_t bytes = std::max(details.size_bytes(), details.tier().stored_bytes());
  const auto scaled = [](int64_t whole, int64_t part, int64_t of) {
    return static_cast<int64_t>(static_cast<double>(whole) * static_cast<double>(part) / static_cast<double>(of));
  };
  int64_t deleted = 0;
  if (limits.retention_ms) {
    const OffsetBounds bounds = FindFirstRetained(session, details, SystemClock().WallMillis() - *limits.retention_ms, deadline);
    deleted = bounds.high - details.log_start_offset();
    estimate->upper_bound |= bounds.low < bounds.high;
  }
  if (limits.retention_bytes && bytes > *limits.retention_bytes) {
    deleted = std::max({deleted, scaled(records, bytes - *limits.retention_bytes, bytes), int64_t{1}});
  }
  estimate->first_retained[details.partition().partition()] = details.log_start_offset() + deleted;
  estimate->records_total += records;
  estimate->bytes_total += bytes;
  estimate->records += deleted;
  estimate->bytes += scaled(bytes, deleted, records);
}

std::string NotChecked(const std::string& what, const client::Error& error) {
  return "This change may delete records of " + what + ", which could not be checked: " + error.ToString();
}

void PreviewTopic(Session& session, const v1::TopicRef& topic, const LoweredLimits& limits, MonotonicTime deadline,
                  std::vector<std::string>* sentences, std::vector<RecordDeletion>* deletions) {
  if (!limits.any()) return;
  const std::string name = "topic " + topic.name();
  v1::ListPartitionsRequest request;
  *request.mutable_topic() = topic;
  v1::ListPartitionsResponse partitions;
  if (const client::Error error = CallAllPages(session, request, &partitions); !error.ok()) {
    return sentences->push_back(NotChecked(name, error));
  }
  DeletionEstimate estimate{.upper_bound = limits.compacted};
  for (const v1::PartitionDetails& details : partitions.partitions()) EstimatePartition(session, details, limits, deadline, &estimate);
  const std::string all = "the " + std::to_string(estimate.records_total) + " records of " + name;
  if (estimate.records > 0) {
    sentences->push_back(std::string("The new retention deletes ") + (estimate.upper_bound ? "up to " : "about ") +
                         std::to_string(estimate.records) + " of " + all + " (" + ByteText(estimate.bytes) + " of " +
                         ByteText(estimate.bytes_total) + ").");
  }
  if (estimate.records > 0 || (limits.retention_ms && estimate.records_total > 0)) {
    const auto first_retained = [offsets = estimate.first_retained](const v1::PartitionDetails& details) {
      return offsets.contains(details.partition().partition()) ? offsets.at(details.partition().partition()) : 0;
    };
    deletions->push_back({.topic = topic.name(), .first_retained = first_retained, .retention_ms = limits.retention_ms});
  }
  if (limits.starts_compaction && estimate.records_total > 0) {
    sentences->push_back("Compaction deletes all but the newest record per key among " + all + " (" + ByteText(estimate.bytes_total) +
                         ").");
  }
  if (estimate.partitions_unknown > 0) {
    sentences->push_back("This change may delete records in " + std::to_string(estimate.partitions_unknown) + " partitions of " + name +
                         " whose leader did not answer.");
  }
}

}  // namespace

bool MayDeleteRecords(const v1::UpdateConfigRequest& request) {
  const auto& set = request.set_values();
  return std::any_of(set.begin(), set.end(), [](const auto& setting) { return LimitsRecords(setting.first); }) ||
         std::any_of(request.unset_names().begin(), request.unset_names().end(), LimitsRecords);
}

std::vector<std::string> PreviewDeletions(Session& session, const v1::UpdateConfigRequest& request,
                                          const v1::UpdateConfigResponse& preview) {
  const v1::ConfigResource& resource = request.resource();
  const std::string scope = resource.has_topic() ? "topic " + resource.topic().name() : "the cluster's topics";
  v1::GetConfigRequest get;
  *get.mutable_resource() = resource;
  v1::GetConfigResponse current;
  if (const client::Error error = session.Call(get, &current); !error.ok()) {
    return {NotChecked(scope, error)};
  }
  TopicSettings after = TopicSettingsOf(preview.entries());
  // Older nodes answer validate_only with the current values.
  for (const auto& [name, value] : request.set_values()) after[TopicSettingName(name)] = value;
  const LoweredLimits limits = LoweredLimitsOf(TopicSettingsOf(current.entries()), after);
  if (!limits.any()) return {};

  const MonotonicTime deadline = SystemClock().Now() + session.timeout() / 3;
  std::vector<std::string> sentences;
  std::vector<RecordDeletion> deletions;
  if (resource.has_topic()) {
    PreviewTopic(session, resource.topic(), limits, deadline, &sentences, &deletions);
    std::ranges::move(PreviewLostJobs(session, deletions), std::back_inserter(sentences));
    return sentences;
  }
  v1::ListTopicsResponse topics;
  if (const client::Error error = CallAllPages(session, v1::ListTopicsRequest(), &topics); !error.ok()) {
    return {NotChecked(scope, error)};
  }
  for (const v1::Topic& topic : topics.topics()) {
    if (session.interrupted()) break;
    PreviewTopic(session, topic.topic(), InheritedLimits(limits, topic), deadline, &sentences, &deletions);
  }
  std::ranges::move(PreviewLostJobs(session, deletions), std::back_inserter(sentences));
  // ListTopics omits these topics, but the cluster's defaults apply to them too.
  if (TopicsMayBeHidden(session)) sentences.emplace_back("This change may delete records of topics that you may not describe.");
  return sentences;
}

}  // namespace flotilla::cli
