#include "client/copy/mirror/site.h"

#include <cctype>
#include <map>
#include <utility>

#include "client/copy/clusters.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/holes.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::copy {
namespace {

// A conflict takes a second mirror, or a command, that writes the same topic's CopyInfo at the same moment.
constexpr int kSetModeAttemptsMax = 10;

constexpr int32_t kOwnAccessCheckLevel = 9;

// As `flotilla acl grant` takes it: "write topic:orders".
std::string NeededGrantText(const v1::Grant& grant) {
  std::string text = v1::Action_Name(grant.action()).substr(std::string_view("ACTION_").size()) + " " +
                     v1::ResourceKind_Name(grant.kind()).substr(std::string_view("RESOURCE_KIND_").size());
  for (char& letter : text) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  return text + ":" + grant.name() + (grant.prefix() ? "*" : "");
}

Result<std::map<std::string, v1::Topic>> SiteTopicsByName(Site& site, const std::vector<std::string>& patterns) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto topics, site.sink().ListTopics(patterns));
  std::map<std::string, v1::Topic> by_name;
  for (const v1::Topic& topic : topics) by_name[topic.topic().name()] = topic;
  return by_name;
}

}  // namespace

std::string ReportKey(const v1::Topic& topic) { return std::string(kMirrorRoot) + "/" + topic.topic().topic_id(); }

Site::Site(client::ClientOptions options)
    : client_(std::move(options)), source_(NewFlotillaSource(client_)), sink_(NewFlotillaSink(client_)) {}

Result<v1::Topic> Site::SetMode(v1::Topic topic, v1::TopicMode mode, const std::function<void(v1::CopyInfo*)>& edit) {
  for (int attempt = 1;; ++attempt) {
    std::optional<v1::CopyInfo> info;
    if (edit) edit(&info.emplace(topic.copy()));
    Result<v1::Topic> changed = sink_->SetMode(topic, mode, info);
    if (changed.error().reason() != "VERSION_MISMATCH" || attempt == kSetModeAttemptsMax) return changed;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto listed, sink_->ListTopics({topic.topic().name()}));
    if (listed.empty() || KeyOf(listed.front()) != KeyOf(topic) || listed.front().mode_epoch() > topic.mode_epoch()) {
      return MirrorRefusal("MODE_CHANGED", "another command has changed the mode of topic " + topic.topic().name() + "; try again");
    }
    if (listed.front().mode_version() > topic.mode_version()) topic = listed.front();
  }
}

Error Site::DeleteTopic(const v1::Topic& topic) {
  v1::DeleteTopicRequest request;
  *request.mutable_topic() = topic.topic();
  v1::DeleteTopicResponse response;
  return client_.Call(request, &response);
}

Result<std::vector<v1::PartitionDetails>> Site::ListPartitions(const TopicKey& topic) { return ListPartitionDetails(client_, topic); }

Result<int64_t> Site::AppendTimeAt(const TopicKey& topic, int32_t partition, int64_t offset) {
  v1::FetchRequest request;
  request.set_max_wait_ms(0);
  request.set_max_bytes(1);
  v1::FetchPartition& wanted = *request.add_partitions();
  *wanted.mutable_topic() = TopicRefOf(topic);
  wanted.set_partition(partition);
  wanted.mutable_start()->set_offset(offset);
  v1::FetchResponse response;
  if (Error error = client_.Call(request, &response); !error.ok()) return error;
  for (const v1::FetchedPartition& fetched : response.partitions()) {
    if (fetched.has_error() && fetched.error().reason() != v1::ERROR_REASON_OFFSET_OUT_OF_RANGE) return Error::From(fetched.error());
    if (!fetched.batches().empty() && fetched.batches(0).base_offset() <= offset) return fetched.batches(0).append_timestamp_ms();
  }
  return int64_t{0};
}

Result<std::vector<v1::OpenTransaction>> Site::OpenTransactions(const TopicKey& topic) {
  // The partitions also name transactions that the caller may not list.
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto partitions, ListPartitions(topic));
  std::map<int64_t, v1::OpenTransaction> by_id;
  for (const v1::PartitionDetails& partition : partitions) {
    if (!partition.has_oldest_open_transaction()) continue;
    by_id[partition.oldest_open_transaction().transaction_id()] = partition.oldest_open_transaction();
  }
  v1::ListTransactionsRequest request;
  *request.mutable_topic() = TopicRefOf(topic);
  v1::ListTransactionsResponse response;
  if (Error error = ReadAllPages(client_, request, &response); !error.ok()) return error;
  for (const v1::TransactionDescription& listed : response.transactions()) {
    v1::OpenTransaction& open = by_id[listed.transaction_id()];
    open.set_transaction_id(listed.transaction_id());
    open.set_transactional_id(listed.transactional_id());
    open.set_user(listed.user());
  }
  std::vector<v1::OpenTransaction> transactions;
  transactions.reserve(by_id.size());
  for (const auto& [id, open] : by_id) transactions.push_back(open);
  return transactions;
}

Result<bool> Site::Abort(const v1::OpenTransaction& transaction) {
  v1::AbortTransactionRequest request;
  request.set_transactional_id(transaction.transactional_id());
  request.set_transaction_id(transaction.transaction_id());
  v1::AbortTransactionResponse response;
  Error error = client_.Call(request, &response);
  if (error.reason() == "TRANSACTION_ENDED" || error.reason() == "TRANSACTION_NOT_FOUND") return false;
  if (!error.ok()) return error;
  return true;
}

Error Site::CheckGrants(const std::vector<v1::Grant>& needed) {
  const Result<v1::GetServerInfoResponse> info = ReadServerInfo(client_);
  if (!info.ok() || info->feature_level() < kOwnAccessCheckLevel) return info.error();
  std::string missing;
  for (size_t next = 0; next < needed.size();) {
    v1::CheckAccessRequest request;
    while (next < needed.size() && request.batch_size() < kItemsPerRequestMax) *request.add_batch() = needed[next++];
    v1::CheckAccessResponse response;
    if (Error error = client_.Call(request, &response); !error.ok()) return error;
    if (response.batch_allowed_size() != request.batch_size()) return MalformedResponseError(PathOf<v1::CheckAccessRequest>());
    for (int i = 0; i < request.batch_size(); ++i) {
      if (!response.batch_allowed(i)) missing += (missing.empty() ? "" : ", ") + NeededGrantText(request.batch(i));
    }
  }
  if (missing.empty()) return {};
  return Error(client::ErrorCode::kPermissionDenied, "PERMISSION_DENIED", client::Retry::kNever, "this user lacks the grants " + missing);
}

Result<std::optional<TopicStatus>> Site::ReadReport(const v1::Topic& topic) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto value, sink_->GetKey(ReportKey(topic)));
  TopicStatus report;
  const bool valid = value.has_value() && report.ParseFromString(*value) && report.report_time_ms() >= topic.copy().start_time_ms();
  return valid ? std::optional<TopicStatus>(report) : std::optional<TopicStatus>();
}

Error Site::WriteReport(const v1::Topic& topic, const TopicStatus& report) {
  return sink_->PutKey(ReportKey(topic), report.SerializeAsString(), /*overwrite=*/true).error();
}

Result<TopicPairs> ListTopicPairs(const Link& link, const std::vector<std::string>& patterns) {
  const auto sink_id = link.sink_site.sink().ClusterId();
  if (!sink_id.ok()) return sink_id.error().Prefixed("destination");
  const auto source_id = link.source.ClusterId();
  if (!source_id.ok()) return source_id.error().Prefixed("source");
  if (*source_id == *sink_id) {
    return Error(client::ErrorCode::kInvalidArgument, "SAME_CLUSTER", client::Retry::kNever,
                 "the source and the destination are the same cluster, " + *sink_id + "; check --from and --to");
  }
  // The sink comes first. Otherwise a copy that another mirror creates in between would seem to have lost its origin.
  auto at_sink = SiteTopicsByName(link.sink_site, patterns);
  if (!at_sink.ok()) return at_sink.error().Prefixed("destination");
  const auto at_source = link.source.ListTopics(patterns);
  if (!at_source.ok()) return at_source.error().Prefixed("source");
  Result<std::map<std::string, v1::Topic>> details = std::map<std::string, v1::Topic>();
  if (link.source_site != nullptr) details = SiteTopicsByName(*link.source_site, patterns);
  if (!details.ok()) return details.error().Prefixed("source");

  TopicPairs listed;
  listed.source_cluster_id = *source_id;
  for (const SourceTopic& topic : *at_source) {
    TopicPair& pair = listed.pairs.emplace_back();
    pair.origin.set_kind(link.source.kind());
    pair.origin.set_cluster_id(*source_id);
    pair.origin.set_topic_id(topic.key.id);
    pair.origin.set_topic_name(topic.key.name);
    pair.sink_cluster_id = *sink_id;
    pair.source = topic;
    if (const auto found = details->find(topic.key.name); found != details->end() && KeyOf(found->second) == topic.key) {
      pair.source_details = found->second;
    }
    if (auto found = at_sink->extract(topic.key.name)) pair.sink = std::move(found.mapped());
  }
  for (const auto& [name, topic] : *at_sink) {
    if (!IsFromCluster(topic, link.source.kind(), *source_id) || topic.copy().has_promotion()) continue;
    listed.without_source.push_back(topic);
    if (Error error = link.source.ConfirmDeleted(name); !error.ok()) listed.hidden[name] = error.Prefixed("source");
  }
  return listed;
}

Result<std::string> DescribeWritesAtSource(const Link& link, const TopicPair& pair) {
  if (link.source_site != nullptr) {
    // UNSPECIFIED is writable: the mode was never set.
    const v1::TopicMode mode = pair.source_details ? pair.source_details->mode() : v1::TOPIC_MODE_READ_ONLY;
    if (mode == v1::TOPIC_MODE_READ_ONLY || mode == v1::TOPIC_MODE_COPY) return std::string();
    return std::string("it is writable at both clusters; run `flotilla mirror resolve --failback` with --from and --to swapped");
  }
  const auto offsets = link.source.ListOffsets(pair.source);
  if (!offsets.ok()) return offsets.error().Prefixed("source");
  const int64_t beyond = OffsetsBehind(ToVector(pair.sink->copy().promotion().end_offsets()), HighWatermarks(*offsets));
  if (beyond == 0) return std::string();
  return (link.from_store() ? "the object store has " : "Kafka has ") + std::to_string(beyond) +
         " offsets beyond those of the promotion, which are not copied; move its producers";
}

Result<v1::Topic> CreateCopyOf(const Link& link, const TopicPair& pair, int32_t replication_factor) {
  v1::CopyInfo info;
  *info.mutable_origin() = pair.origin;
  info.set_start_time_ms(link.host.clock.WallMillis());
  InheritHoles(HolesToInherit(pair), &info);
  const auto offsets = link.source.ListOffsets(pair.source);
  if (!offsets.ok()) return offsets.error().Prefixed("source");
  for (const PartitionOffsets& partition : *offsets) info.add_start_offsets(partition.log_start_offset);
  const auto read_since = link.source.ReadSince(pair.source);
  if (!read_since.ok()) return read_since.error().Prefixed("source");
  info.mutable_read_since_ms()->Assign(read_since->begin(), read_since->end());
  return link.sink_site.sink().CreateCopy(pair.source, replication_factor, info);
}

}  // namespace flotilla::copy
