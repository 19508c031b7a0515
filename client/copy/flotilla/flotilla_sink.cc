#include <algorithm>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/clusters.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/flotilla/flotilla_queues.h"
#include "client/copy/flotilla/flotilla_writer.h"
#include "client/copy/flotilla/sink_changes.h"
#include "client/copy/patterns.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "storage/base/crc32c.h"
#include "storage/base/limits.h"

namespace flotilla::copy {
namespace {

constexpr int32_t kSinkFeatureLevelMin = 7;
constexpr int32_t kRevisionMinFeatureLevel = 9;

v1::CreateTopicRequest CopyCreation(const SourceTopic& like, int32_t replication_factor, const v1::CopyInfo& info) {
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(like.key.name);
  request.set_partition_count(like.partition_count);
  if (replication_factor != 0) request.set_replication_factor(replication_factor);
  for (const auto& [name, value] : like.config) (*request.mutable_config())[name] = value;
  *request.mutable_copy() = info;
  return request;
}

class FlotillaSink final : public Sink {
 public:
  explicit FlotillaSink(client::Client& client) : client_(client) {}

  Result<std::string> ClusterId() override {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::GetServerInfoResponse info, ReadServerInfo(client_));
    below_level_9_ = info.feature_level() < 9;
    if (info.feature_level() >= kSinkFeatureLevelMin) return info.cluster_id();
    return Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                 "copies need feature level " + std::to_string(kSinkFeatureLevelMin) + ", and cluster " + info.cluster_name() + " is at " +
                     std::to_string(info.feature_level()) +
                     "; when all nodes run the new version, raise it with: flotilla cluster upgrade");
  }

  Result<std::vector<v1::Topic>> ListTopics(const std::vector<std::string>& patterns) override {
    return ListMatchingTopics(client_, patterns);
  }

  Result<v1::Topic> CreateCopy(const SourceTopic& like, int32_t replication_factor, const v1::CopyInfo& info) override {
    return Create(CopyCreation(Supported(like), replication_factor, info));
  }

  Error ValidateCopy(const SourceTopic& like, int32_t replication_factor, const v1::CopyInfo& info) override {
    v1::CreateTopicRequest request = CopyCreation(Supported(like), replication_factor, info);
    request.set_validate_only(true);
    return Create(request).error();
  }

  Result<v1::Topic> Follow(const v1::Topic& topic, const SourceTopic& like) override {
    v1::Topic followed = topic;
    // The old settings may allow new partitions and the new ones not, or the other way round.
    Error error = AcceptsNewPartitions(topic) ? AddPartitions(like, &followed) : Error();
    if (error.ok()) error = UpdateSettings(Supported(like), &followed);
    if (error.ok()) error = AddPartitions(like, &followed);
    if (!error.ok()) return error;
    return followed;
  }

  Error InheritSettings(const v1::Topic& topic, const std::vector<std::string>& names) override {
    v1::UpdateConfigRequest request;
    *request.mutable_resource()->mutable_topic() = topic.topic();
    // A cluster refuses to turn transactions off, so that setting would fail the whole request.
    for (const std::string& name : names) {
      if (topic.config().contains(name) && (name != "transactions" || topic.config().at(name) != "true")) request.add_unset_names(name);
    }
    if (request.unset_names().empty()) return {};
    request.set_validate_only(true);
    v1::UpdateConfigResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    request.clear_unset_names();
    for (const v1::ConfigEntry& entry : response.entries()) {
      const auto own = topic.config().find(entry.name());
      const bool same = own != topic.config().end() && own->second == entry.value();
      if (same && entry.source() != v1::CONFIG_SOURCE_TOPIC) request.add_unset_names(entry.name());
    }
    if (request.unset_names().empty()) return {};
    request.set_validate_only(false);
    return client_.Call(request, &response);
  }

  Result<v1::Topic> SetMode(const v1::Topic& topic, v1::TopicMode mode, const std::optional<v1::CopyInfo>& info) override {
    v1::SetTopicModeRequest request;
    *request.mutable_topic() = topic.topic();
    request.set_mode(mode);
    if (info) *request.mutable_copy() = *info;
    request.set_expected_version(topic.mode_version());
    v1::SetTopicModeResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    return response.topic();
  }

  Result<std::vector<int64_t>> Barrier(const v1::Topic& topic) override {
    std::vector<int64_t> ends;
    while (std::ssize(ends) < topic.partition_count()) {
      if (Error error = client_.WithRetries([&] { return SendNextBarriers(topic, &ends); }); !error.ok()) return error;
    }
    return ends;
  }

  Result<std::vector<PartitionOffsets>> ListOffsets(const v1::Topic& topic) override {
    return ListPartitionOffsets(client_, KeyOf(topic), topic.partition_count());
  }

  Result<std::optional<RecordMark>> LastRecord(const v1::Topic& topic, int32_t partition) override {
    std::optional<RecordMark> last;
    if (Error error = client_.WithRetries([&] { return FindLastRecord(topic, partition, &last); }); !error.ok()) return error;
    return last;
  }

  Error ApplyStartOffsets(const v1::Topic& topic) override {
    const auto& starts = topic.copy().start_offsets();
    if (std::all_of(starts.begin(), starts.end(), [](int64_t offset) { return offset == 0; })) return {};
    return client_.WithRetries([&] { return TryStartOffsets(topic); });
  }

  Error CommitOffsets(const std::string& group, const std::vector<CommittedOffset>& offsets) override {
    return Commit(group, offsets, /*copies_only=*/true);
  }

  Error CommitFinalOffsets(const std::string& group, const std::vector<CommittedOffset>& offsets) override {
    return Commit(group, offsets, /*copies_only=*/false);
  }

  Error CheckQueuesSupported() override { return CheckClusterHasQueues(client_); }
  Error ImportQueue(const v1::QueueState& state) override { return ImportQueueState(client_, state, /*copies_only=*/true); }
  Error ImportFinalQueue(const v1::QueueState& state) override { return ImportQueueState(client_, state, /*copies_only=*/false); }

  Result<std::vector<std::string>> ListSubscribers(const std::string& topic) override {
    Result<std::vector<std::string>> subscribers = ListQueuesSubscribedTo(client_, topic);
    if (!subscribers.ok()) return subscribers;
    for (std::string& queue : *subscribers) queue.insert(0, "queue ");
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<std::string> groups, ListGroupsWithMembers(client_));
    const auto subscribes = [&topic](const v1::GroupMember& member) {
      return std::ranges::any_of(member.topics(), [&topic](const std::string& entry) { return SubscriptionMatches(entry, topic); });
    };
    for (const std::string& group : groups) {
      v1::GetGroupRequest request;
      request.set_group(group);
      v1::GetGroupResponse response;
      const Error error = client_.Call(request, &response);
      if (!error.ok() && error.code() != client::ErrorCode::kNotFound) return error;
      if (std::ranges::any_of(response.members(), subscribes)) subscribers->push_back("group " + group);
    }
    return subscribers;
  }

  Result<std::vector<std::string>> AddCertificateRules(const std::vector<std::string>& rules) override {
    v1::GetAuthResponse auth;
    if (Error error = client_.Call(v1::GetAuthRequest(), &auth); !error.ok()) return error;
    v1::UpdateAuthRequest request;
    auto& merged = *request.mutable_settings()->mutable_certificate_rules();
    merged = auth.settings().certificate_rules();
    std::vector<std::string> added;
    for (const std::string& rule : rules) {
      if (std::ranges::count(merged, rule) == 0) *merged.Add() = added.emplace_back(rule);
    }
    if (added.empty()) return added;
    v1::UpdateAuthResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    return added;
  }

  Result<v1::ImportAccessResponse> ImportAccess(const v1::ImportAccessRequest& request) override {
    v1::ImportAccessResponse merged;
    for (const v1::ImportAccessRequest& part : SplitAccessImport(request)) {
      v1::ImportAccessResponse response;
      if (Error error = client_.Call(part, &response); !error.ok()) return error;
      merged.MergeFrom(response);
    }
    return merged;
  }

  Error RaiseRevisionMin(int64_t revision) override {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::GetServerInfoResponse info, ReadServerInfo(client_));
    if (info.feature_level() < kRevisionMinFeatureLevel) {
      return Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                   "the setting revision_min needs feature level " + std::to_string(kRevisionMinFeatureLevel));
    }
    v1::GetConfigRequest read;
    read.mutable_resource()->set_cluster(true);
    v1::GetConfigResponse current;
    if (Error error = client_.Call(read, &current); !error.ok()) return error;
    for (const v1::ConfigEntry& entry : current.entries()) {
      if (entry.name() == "revision_min") revision = std::max<int64_t>(revision, std::strtoll(entry.value().c_str(), nullptr, 10));
    }
    v1::UpdateConfigRequest request;
    request.mutable_resource()->set_cluster(true);
    (*request.mutable_set_values())["revision_min"] = std::to_string(revision);
    v1::UpdateConfigResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    revision_min_ = revision;
    raised_roots_.clear();
    return {};
  }

  Result<bool> PutKey(const std::string& key, const std::string& value, bool overwrite) override {
    if (Error error = client_.WithRetries([&] { return CheckRevisionIsRaised(key); }); !error.ok()) return error;
    v1::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    if (!overwrite) request.set_expected_revision(0);
    v1::PutResponse response;
    const Error error = client_.Call(request, &response);
    if (error.ok() || error.reason() == "REVISION_MISMATCH") return error.ok();
    return error;
  }

  Result<std::optional<std::string>> GetKey(const std::string& key) override {
    v1::GetRequest request;
    request.set_key(key);
    v1::GetResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    return response.has_entry() ? std::optional(response.entry().value()) : std::nullopt;
  }

  std::unique_ptr<Writer> NewWriter() override { return NewFlotillaWriter(client_); }

 private:
  // The node of the key's coordinator may not have the new setting yet.
  Error CheckRevisionIsRaised(const std::string& key) {
    std::string root = key.substr(0, key.find('/', 1));
    if (revision_min_ == 0 || raised_roots_.contains(root)) return {};
    v1::GetRequest request;
    request.set_key(key);
    v1::GetResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    if (response.revision() < revision_min_) {
      return Error(client::ErrorCode::kUnavailable, "NOT_CAUGHT_UP", client::Retry::kSafe,
                   "the coordinator of " + root + " does not have the new revision_min yet");
    }
    raised_roots_.insert(std::move(root));
    return {};
  }

  Error Commit(const std::string& group, std::vector<CommittedOffset> offsets, bool copies_only) {
    for (const CommittedOffset& offset : offsets) {
      if (Error error = offset.offset == kNoCommittedOffset ? DeleteOffset(group, offset) : Error(); !error.ok()) return error;
    }
    std::erase_if(offsets, [](const CommittedOffset& offset) { return offset.offset == kNoCommittedOffset; });
    for (size_t next = 0; next < offsets.size();) {
      v1::CommitOffsetsRequest request;
      request.set_group(group);
      request.set_copies_only(copies_only);
      for (; next < offsets.size() && request.offsets_size() < kItemsPerRequestMax; ++next) {
        v1::GroupOffset& offset = *request.add_offsets();
        offset.mutable_topic()->set_name(offsets[next].topic);
        offset.set_partition(offsets[next].partition);
        offset.set_offset(offsets[next].offset);
        offset.set_metadata(offsets[next].metadata);
      }
      v1::CommitOffsetsResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error;
    }
    return {};
  }

  Error DeleteOffset(const std::string& group, const CommittedOffset& offset) {
    if (Error error = CheckTopicIsCopy(client_, offset.topic); !error.ok()) return error;
    v1::DeleteOffsetsRequest request;
    request.set_group(group);
    request.mutable_topic()->set_name(offset.topic);
    request.add_partitions(offset.partition);
    v1::DeleteOffsetsResponse response;
    return client_.Call(request, &response, {.idempotent = false});
  }

  Error AddPartitions(const SourceTopic& like, v1::Topic* topic) {
    if (like.partition_count <= topic->partition_count()) return {};
    v1::AddPartitionsRequest request;
    *request.mutable_topic() = topic->topic();
    request.set_partition_count(like.partition_count);
    v1::AddPartitionsResponse response;
    Error error = client_.Call(request, &response);
    if (error.ok()) topic->set_partition_count(like.partition_count);
    return error;
  }

  SourceTopic Supported(const SourceTopic& like) const { return below_level_9_ ? WithoutLevel9Defaults(like) : like; }

  // In a cluster without an object store, the copy of a tiered topic is not tiered.
  Result<v1::Topic> Create(v1::CreateTopicRequest request) {
    v1::CreateTopicResponse response;
    Error error = client_.Call(request, &response);
    const auto field = error.metadata().find("field");
    if (field != error.metadata().end() && field->second == "tiering" && request.mutable_config()->erase("tiering") != 0) {
      error = client_.Call(request, &response);
    }
    if (!error.ok()) return error;
    return response.topic();
  }

  Error UpdateSettings(const SourceTopic& like, v1::Topic* topic) {
    const SettingsUpdate update = SettingsToFollow(*topic, like);
    if (update.set.empty() && update.unset.empty()) return {};
    v1::UpdateConfigRequest request;
    *request.mutable_resource()->mutable_topic() = topic->topic();
    for (const auto& [name, value] : update.set) (*request.mutable_set_values())[name] = value;
    for (const std::string& name : update.unset) request.add_unset_names(name);
    v1::UpdateConfigResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    // GetTopic might reach a node that does not have the change yet.
    for (const auto& [name, value] : update.set) (*topic->mutable_config())[name] = value;
    for (const std::string& name : update.unset) topic->mutable_config()->erase(name);
    topic->set_config_version(response.version());
    return {};
  }

  static v1::CopyAppend& AddCopyItem(const v1::Topic& topic, int32_t partition, v1::ProduceRequest* request) {
    *request->mutable_topic() = topic.topic();
    v1::ProduceItem& item = *request->add_items();
    item.set_partition(partition);
    item.mutable_copy()->set_mode_epoch(topic.mode_epoch());
    return *item.mutable_copy();
  }

  // Appends the end offsets of the next partitions, as many as one request takes.
  Error SendNextBarriers(const v1::Topic& topic, std::vector<int64_t>* ends) {
    v1::ProduceRequest request;
    const auto first = static_cast<int32_t>(ends->size());
    for (int32_t partition = first; partition < std::min(topic.partition_count(), first + kItemsPerRequestMax); ++partition) {
      AddCopyItem(topic, partition, &request).set_barrier(true);
    }
    v1::ProduceResponse response;
    if (Error error = client_.Call(PathOf<v1::ProduceRequest>(), request, &response); !error.ok()) return error;
    if (response.results_size() != request.items_size()) return MalformedResponseError(PathOf<v1::ProduceRequest>());
    for (const v1::ProduceResult& result : response.results()) {
      if (result.has_error()) return PartitionItemError(KeyOf(topic), static_cast<int32_t>(ends->size()), result.error());
      if (result.placements_size() != 1 || !result.placements(0).has_base_offset())
        return MalformedResponseError(PathOf<v1::ProduceRequest>());
      ends->push_back(result.placements(0).base_offset());
    }
    return {};
  }

  Error TryStartOffsets(const v1::Topic& topic) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<PartitionOffsets> offsets, ListOffsets(topic));
    for (int32_t partition = 0; partition < std::min(topic.partition_count(), topic.copy().start_offsets_size()); ++partition) {
      const PartitionOffsets& present = offsets[static_cast<size_t>(partition)];
      const int64_t start = topic.copy().start_offsets(partition);
      if (present.high_watermark > start || present.log_start_offset >= start) continue;
      if (Error error = AppendGap(topic, partition, present.high_watermark, start); !error.ok()) return error;
      v1::TrimPartitionRequest request;
      *request.mutable_partition()->mutable_topic() = topic.topic();
      request.mutable_partition()->set_partition(partition);
      request.set_before_offset(start);
      v1::TrimPartitionResponse response;
      if (Error error = client_.Call(request, &response); !error.ok()) return error;
    }
    return {};
  }

  Error AppendGap(const v1::Topic& topic, int32_t partition, int64_t offset, int64_t end_offset) {
    while (offset < end_offset) {
      v1::ProduceRequest request;
      while (offset < end_offset && request.items_size() < kItemsPerRequestMax) {
        v1::CopyAppend& gap = AddCopyItem(topic, partition, &request);
        gap.set_expected_end_offset(offset);
        offset += std::min<int64_t>(end_offset - offset, limits::kGapOffsetsMax);
        gap.set_base_offset(offset);
      }
      v1::ProduceResponse response;
      if (Error error = client_.Call(PathOf<v1::ProduceRequest>(), request, &response); !error.ok()) return error;
      for (const v1::ProduceResult& result : response.results()) {
        if (!result.has_error()) continue;
        Error error = PartitionItemError(KeyOf(topic), partition, result.error());
        if (error.reason() != "OFFSET_MISMATCH") return error;
        // An earlier attempt or another copier was faster. The next attempt reads the end offset again.
        return Error(error.code(), error.reason(), client::Retry::kSafe, std::string(error.message()));
      }
    }
    return {};
  }

  // The log may end with a gap of any width. So this searches backwards in growing steps until it finds a batch, and then bisects.
  Error FindLastRecord(const v1::Topic& topic, int32_t partition, std::optional<RecordMark>* last) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::FetchedPartition at_end, FetchOnce(topic, partition, std::nullopt));
    int64_t low = at_end.log_start_offset();  // a later batch than the one found has an offset in [low, high)
    int64_t high = at_end.high_watermark();
    last->reset();
    for (int64_t step = 1; low < high; step = std::min(step, high / 4 + 1) * 2) {
      const int64_t from = last->has_value() ? low + (high - low) / 2 : std::max(low, high - step);
      Result<v1::FetchedPartition> fetched = FetchOnce(topic, partition, from);
      while (fetched.ok() && fetched->batches().empty() && fetched->next_offset() > fetched->start_offset() &&
             fetched->next_offset() < high) {
        fetched = FetchOnce(topic, partition, fetched->next_offset());
      }
      if (!fetched.ok()) return fetched.error();
      if (fetched->batches().empty() || fetched->batches(0).base_offset() >= high) {
        high = from;
        continue;
      }
      const v1::RecordBatch& batch = *fetched->batches().rbegin();
      if (batch.records().records().empty()) return MalformedResponseError(PathOf<v1::FetchRequest>());
      *last = RecordMark{.offset = batch.base_offset() + batch.records().records_size() - 1,
                         .append_timestamp_ms = batch.append_timestamp_ms(),
                         .crc32c = crc32c::Value(batch.records().records().rbegin()->SerializeAsString())};
      low = fetched->next_offset();
    }
    return {};
  }

  // Without `offset`, at the end.
  Result<v1::FetchedPartition> FetchOnce(const v1::Topic& topic, int32_t partition, std::optional<int64_t> offset) {
    v1::FetchRequest request;
    request.set_max_wait_ms(0);
    request.set_max_bytes(1);
    request.set_receive_bytes_max(client::ReceiveBytesMax(client_.options().connection));
    v1::FetchPartition& wanted = *request.add_partitions();
    *wanted.mutable_topic() = topic.topic();
    wanted.set_partition(partition);
    if (offset) wanted.mutable_start()->set_offset(*offset);
    else wanted.mutable_start()->set_point(v1::START_POINT_LATEST);
    v1::FetchResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    if (response.partitions_size() != 1) return MalformedResponseError(PathOf<v1::FetchRequest>());
    if (!response.partitions(0).has_error()) return std::move(*response.mutable_partitions(0));
    Error error = PartitionItemError(KeyOf(topic), partition, response.partitions(0).error());
    if (error.reason() != "OFFSET_OUT_OF_RANGE") return error;
    // Retention has moved the log start offset. The next attempt reads it again.
    return Error(error.code(), error.reason(), client::Retry::kSafe, std::string(error.message()));
  }

  client::Client& client_;
  bool below_level_9_ = false;
  int64_t revision_min_ = 0;
  std::set<std::string> raised_roots_;
};

}  // namespace

std::unique_ptr<Sink> NewFlotillaSink(client::Client& client) { return std::make_unique<FlotillaSink>(client); }

}  // namespace flotilla::copy
