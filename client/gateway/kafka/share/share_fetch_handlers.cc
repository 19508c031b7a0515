// ShareFetch and ShareAcknowledge: one Take or Settle for each request.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/wire_walk.h"
#include "client/gateway/kafka/admin/admin_handlers.h"
#include "client/gateway/kafka/groups/group_fields.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/ids.h"
#include "client/gateway/kafka/records/transcoding.h"
#include "client/gateway/kafka/security/acl_mapping.h"
#include "client/gateway/kafka/security/authorized_operations.h"
#include "client/gateway/kafka/share/share_groups.h"
#include "client/gateway/kafka/share/share_session.h"
#include "client/gateway/kafka/wire/fetch_records.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr int32_t kFirstSessionEpoch = 0;
constexpr int32_t kFinalSessionEpoch = -1;
constexpr Duration kOrphanedTakeGrace = std::chrono::milliseconds(200);
// About the memory of one entry of ShareSession::locks.
constexpr size_t kShareLockBytes = 160;

// A job of a TakeResponse, whose bytes it points into.
struct AcquiredJob {
  wire::LooseRecord record;
  std::string_view topic;
  int32_t partition = 0;
  std::string_view receipt;
  int64_t delivery = 0;
};

AcquiredJob ReadAcquiredJob(std::string_view bytes) {
  AcquiredJob job{.record = {.bytes = bytes}};
  for (client::WireWalk walk(bytes); walk.Next();) {
    switch (walk.field()) {
      case v1::Job::kTopicFieldNumber: job.topic = walk.bytes(); break;
      case v1::Job::kPartitionFieldNumber: job.partition = static_cast<int32_t>(walk.number()); break;
      case v1::Job::kOffsetFieldNumber: job.record.offset = walk.number(); break;
      case v1::Job::kAppendTimestampMsFieldNumber: job.record.append_timestamp_ms = walk.number(); break;
      case v1::Job::kReceiptFieldNumber: job.receipt = walk.bytes(); break;
      case v1::Job::kDeliveryFieldNumber: job.delivery = walk.number(); break;
      default: break;
    }
  }
  return job;
}

// Serves a ShareFetch request. A ShareAcknowledge request is one that asks for no records.
class ShareExchange {
 public:
  // The arguments outlive the exchange.
  ShareExchange(Context& context, const wire::ShareFetchRequest& request)
      : context_(context), request_(request), fetches_(context.header().api_key == wire::ApiKey::kShareFetch) {}

  Task<wire::ShareFetchResponse> Run() {
    response_.error_code = CheckRequest();
    if (response_.error_code == wire::ErrorCode::kNone) co_await UseSession();
    if (session_ == nullptr) co_return std::move(response_);
    response_.error_code = UpdateSession();
    if (response_.error_code == wire::ErrorCode::kNone) co_await Serve();
    if (request_.share_session_epoch == kFinalSessionEpoch) {
      // An application that fails at a record usually closes its consumer.
      co_await session_->Close(context_.cluster(), v1::OUTCOME_KIND_EXPIRE, context_.caller().stop);
    } else {
      session_->state = ShareSession::State::kIdle;
    }
    co_return std::move(response_);
  }

 private:
  Task<void> Serve() {
    co_await FindTopics();
    client::Error error = co_await Exchange();
    if (ToKafkaError(error, ErrorScope::kShareGroup) == wire::ErrorCode::kTopicAuthorizationFailed) {
      co_await DropDeniedTopics(error);
      error = co_await Exchange();
    }
    if (!error.ok()) FailExchange(error);
    response_.throttle_time_ms = ToThrottleTimeMs(context_.caller());
    response_.acquisition_lock_timeout_ms = configs_.lock_duration_ms;
    for (auto& [partition, result] : results_) {
      if (response_.responses.empty() || response_.responses.back().topic_id != partition.topic)
        response_.responses.push_back({partition.topic, {}});
      result.partition_index = partition.index;
      response_.responses.back().partitions.push_back(std::move(result));
    }
    session_->memory = context_.TakeResponseMemory(session_->locks.size() * kShareLockBytes);
  }

  bool HasAcknowledgements() const {
    const auto has_some = [](const wire::ShareRequestPartition& partition) { return !partition.acknowledgement_batches.empty(); };
    return std::ranges::any_of(request_.topics, [&](const auto& topic) { return std::ranges::any_of(topic.partitions, has_some); });
  }
  bool WantsRecords() const { return fetches_ && request_.max_records > 0 && request_.share_session_epoch != kFinalSessionEpoch; }

  wire::ErrorCode CheckRequest() const {
    const bool asks = request_.max_bytes != 0 || request_.min_bytes != 0 || request_.max_records != 0 || request_.max_wait_ms != 0;
    if (request_.group_id.empty() || !IsValidMemberId(request_.member_id) || (fetches_ && request_.is_renew_ack && asks)) {
      return wire::ErrorCode::kInvalidRequest;
    }
    if (request_.share_session_epoch != kFirstSessionEpoch) return wire::ErrorCode::kNone;
    if (!fetches_) return wire::ErrorCode::kInvalidShareSessionEpoch;
    return HasAcknowledgements() ? wire::ErrorCode::kInvalidRequest : wire::ErrorCode::kNone;
  }

  // Sets `session_`, or the response's error. A member keeps its records when it opens a new session on the same connection.
  Task<void> UseSession() {
    const ShareSessions::Key key{.user = context_.caller().user, .group = request_.group_id, .member = request_.member_id};
    ShareSessions& sessions = context_.listener().shared.share_sessions;
    const std::shared_ptr<ShareSession> known = sessions.Find(key);
    const bool opens = request_.share_session_epoch == kFirstSessionEpoch;
    if (known != nullptr && (!opens || known == context_.connection().share_session) && known->TryUse()) session_ = known;
    if (session_ == nullptr && !opens) response_.error_code = wire::ErrorCode::kShareSessionNotFound;
    if (session_ != nullptr || !opens) co_return;

    const client::Result<ShareConfigs> opened = co_await OpenShareGroup(context_, request_.group_id);
    if (!opened.ok()) {
      // Only after this code does a client open its session again.
      const bool is_transient = opened.error().retry() != client::Retry::kNever;
      SetItemError(response_, is_transient ? wire::ErrorCode::kShareSessionNotFound : ToKafkaError(opened.error(), ErrorScope::kShareGroup),
                   opened.error().message());
      co_return;
    }
    co_await EndShareSession(context_.listener(), context_.connection(), v1::OUTCOME_KIND_RELEASE);
    session_ = context_.connection().share_session = std::make_shared<ShareSession>();
    session_->key = key;
    session_->configs = *opened;
    sessions.Put(key, session_);
  }

  wire::ErrorCode UpdateSession() {
    ShareSession& session = *session_;
    const int32_t epoch = request_.share_session_epoch;
    if (epoch != kFirstSessionEpoch && epoch != kFinalSessionEpoch && epoch != session.epoch)
      return wire::ErrorCode::kInvalidShareSessionEpoch;
    configs_ = session.configs;
    session.caller = context_.caller();
    session.epoch = epoch == INT32_MAX ? 1 : epoch + 1;
    session.ForgetExpired(context_.loop().Now());
    if (epoch == kFirstSessionEpoch) session.partitions.clear();
    for (const wire::ShareRequestTopic& topic : request_.topics) {
      for (const wire::ShareRequestPartition& partition : topic.partitions) {
        results_.try_emplace({topic.topic_id, partition.partition_index});
        if (fetches_) session.partitions.insert({topic.topic_id, partition.partition_index});
      }
    }
    for (const wire::ConsumerGroupHeartbeatRequestTopic& topic : request_.forgotten_topics_data) {
      for (const int32_t partition : topic.partitions) session.partitions.erase({topic.topic_id, partition});
    }
    if (std::max(results_.size(), session.partitions.size()) <= kShareSessionPartitionsMax) return wire::ErrorCode::kNone;
    session.partitions.clear();
    context_.LogUnsupported("a share session with more than " + std::to_string(kShareSessionPartitionsMax) + " partitions");
    return wire::ErrorCode::kInvalidRequest;
  }

  Task<void> FindTopics() {
    std::set<wire::Uuid> ids;
    for (const auto& [partition, result] : results_) ids.insert(partition.topic);
    for (const SharePartition& partition : session_->partitions) ids.insert(partition.topic);
    for (const wire::Uuid& id : ids) {
      v1::TopicRef reference;
      reference.set_topic_id(FromKafkaUuid(id));
      const client::Result<TopicPointer> topic = co_await context_.metadata().FindSettings(context_.caller(), reference);
      if (topic.ok()) topics_.emplace(id, *topic);
      else FailTopic(id, topic.error());
    }
  }

  // A denied topic fails the whole call, and Kafka serves the other topics.
  Task<void> DropDeniedTopics(client::Error denial) {
    std::map<wire::Uuid, int32_t> operations;
    std::vector<AuthorizationQuery> queries;
    queries.reserve(topics_.size());
    for (const auto& [id, topic] : topics_)
      queries.push_back({.name = topic->topic().topic().name(), .operations = &(operations[id] = INT32_MIN)});
    co_await FillAuthorizedOperations(context_, v1::RESOURCE_KIND_TOPIC, queries);
    for (const auto& [id, allowed] : operations) {
      if (!MayInclude(allowed, acl_operation::kRead)) FailTopic(id, denial);
    }
  }

  void FailTopic(wire::Uuid id, const client::Error& error) {
    const bool missing = error.reason() == client::reasons::kTopicNotFound;
    topics_.erase(id);
    const std::set<SharePartition>& partitions = session_->partitions;
    for (auto each = partitions.lower_bound({id, INT32_MIN}); fetches_ && each != partitions.end() && each->topic == id; ++each)
      results_[*each];
    for (auto each = results_.lower_bound({id, INT32_MIN}); each != results_.end() && each->first.topic == id; ++each) {
      SetItemError(each->second, missing ? wire::ErrorCode::kUnknownTopicId : ToKafkaError(error, ErrorScope::kFetch), error.message());
    }
  }

  // The session keeps the receipts, so the client may repeat its acknowledgements.
  void FailExchange(const client::Error& error) {
    if (error.retry() == client::Retry::kNever) context_.LogWarning("a request of a share group failed", error.message());
    const wire::ErrorCode code = ToKafkaError(error, ErrorScope::kShareAcknowledge);
    if (code == wire::ErrorCode::kGroupAuthorizationFailed) SetItemError(response_, code, error.message());
    for (const Acknowledgement& acknowledgement : acknowledgements_) results_[acknowledgement.partition].acknowledge_error_code = code;
    while (WantsRecords() && !topics_.empty()) FailTopic(topics_.begin()->first, error);
  }

  void TranslateAcknowledgements(Outcomes& outcomes) {
    acknowledgements_.clear();
    std::set<SharePartition> seen;
    for (const wire::ShareRequestTopic& topic : request_.topics) {
      for (const wire::ShareRequestPartition& requested : topic.partitions) {
        const SharePartition partition{topic.topic_id, requested.partition_index};
        wire::ShareFetchResponsePartition& result = results_[partition];
        if (requested.acknowledgement_batches.empty()) continue;
        if (!seen.insert(partition).second) result.acknowledge_error_code = wire::ErrorCode::kInvalidRequest;
        else if (!topics_.contains(topic.topic_id)) result.acknowledge_error_code = result.error_code;
        else
          result.acknowledge_error_code =
              session_->Translate(partition, requested.acknowledgement_batches, request_.is_renew_ack, acknowledgements_, outcomes);
      }
    }
  }

  void FinishAcknowledgements(const google::protobuf::RepeatedField<int>& results) {
    int index = 0;
    for (const Acknowledgement& acknowledgement : acknowledgements_) {
      const bool applied = index < results.size() && results[index] == v1::OUTCOME_RESULT_APPLIED;
      ++index;
      session_->Finish(acknowledgement, applied, context_.loop().Now());
      if (!applied) results_[acknowledgement.partition].acknowledge_error_code = wire::ErrorCode::kInvalidRecordState;
    }
    acknowledgements_.clear();
  }

  Task<client::Error> Exchange() {
    if (WantsRecords() && !topics_.empty()) co_return co_await Take();
    v1::SettleRequest call;
    TranslateAcknowledgements(*call.mutable_outcomes());
    v1::SettleResponse settled;
    client::Error error;
    if (!call.outcomes().empty()) error = co_await CallShareGroup(context_, request_.group_id, call, settled);
    if (error.ok()) FinishAcknowledgements(settled.results());
    co_return error;
  }

  // A session that may acquire no more records still waits, so that its client does not spin.
  v1::TakeRequest MakeTake() {
    v1::TakeRequest call;
    call.set_queue(request_.group_id);
    call.set_as_share_group(true);
    TranslateAcknowledgements(*call.mutable_outcomes());
    const auto ends_lock = [](const v1::Outcome& outcome) { return outcome.kind() != v1::OUTCOME_KIND_EXTEND; };
    const size_t held = session_->locks.size() - static_cast<size_t>(std::ranges::count_if(call.outcomes(), ends_lock));
    const size_t free_bytes = std::max(context_.free_response_bytes() / kFetchShareOfFreeMemory, kUnbudgetedFetchBytes);
    const size_t held_max = std::min(kShareSessionLocksMax, free_bytes / kShareLockBytes);
    const size_t jobs_max = std::min(static_cast<size_t>(request_.max_records), held_max - std::min(held, held_max));
    v1::TakeFilter& filter = *call.mutable_filter();
    for (const auto& [id, topic] : topics_) {
      call.add_topics(topic->topic().topic().name());
      v1::TakeFilterTopic& filtered = *filter.add_topics();
      filtered.set_topic_id(topic->topic().topic().topic_id());
      const std::set<SharePartition>& partitions = session_->partitions;
      for (auto each = partitions.lower_bound({id, 0}); jobs_max > 0 && each != partitions.end() && each->topic == id; ++each) {
        filtered.add_partitions(each->index);
      }
    }
    call.set_max_jobs(static_cast<int32_t>(jobs_max));
    call.set_max_bytes(static_cast<int32_t>(std::min<size_t>(free_bytes, static_cast<size_t>(std::max(request_.max_bytes, 1)))));
    call.set_receive_bytes_max(client::ReceiveBytesMax({}));
    call.set_max_wait_ms(std::clamp<int32_t>(request_.max_wait_ms, 0, kFetchWaitMax / std::chrono::milliseconds(1)));
    call.set_lease_ms(configs_.lock_duration_ms);
    call.set_concurrent(true);  // the member also fetches from other gateways
    *call.mutable_start() = configs_.start;
    return call;
  }

  // The call outlives the client for a moment. The jobs of a response that is dropped in flight would wait for their leases.
  Task<client::Result<Bytes>> CallTake(const RawRequest& take, Duration wait) {
    Caller& caller = context_.caller();
    std::stop_source cancel;
    const std::stop_token client_gone = std::exchange(caller.stop, cancel.get_token());
    std::optional<Timer> grace;
    const std::function<void()> stop_call = [&cancel] { cancel.request_stop(); };
    const std::stop_callback<std::function<void()>> on_gone(
        client_gone, [&] { grace.emplace(context_.loop(), context_.loop().Now() + kOrphanedTakeGrace, stop_call); });
    const CallOptions options{.wait = wait};
    client::Result<Bytes> bytes = co_await context_.cluster().CallRaw(caller, take, options);
    caller.stop = client_gone;
    co_return std::move(bytes);
  }

  Task<client::Error> Take() {
    const v1::TakeRequest call = MakeTake();
    v1::TakeResponse taken;
    const RawRequest raw = ToRawRequest(call, taken);
    const client::Result<Bytes> bytes = co_await CallTake(raw, std::chrono::milliseconds(call.max_wait_ms()));
    if (!bytes.ok()) co_return bytes.error();

    // The jobs come first in the response, and are not copied.
    std::map<std::pair<std::string_view, int32_t>, std::vector<AcquiredJob>> jobs;
    std::string_view rest = bytes->view();
    for (client::WireWalk walk(rest); walk.Next() && walk.field() == v1::TakeResponse::kJobsFieldNumber;) {
      const AcquiredJob job = ReadAcquiredJob(walk.bytes());
      jobs[{job.topic, job.partition}].push_back(job);
      rest = std::string_view(walk.bytes().end(), rest.end());
    }
    const client::Error malformed = ParseResponse(Bytes(nullptr, rest), taken);
    if (!malformed.ok()) co_return malformed;
    FinishAcknowledgements(taken.results());
    for (const v1::QueueNotice& notice : taken.notices()) context_.LogWarning("share group " + request_.group_id, notice.message());
    const Task<void> transcode = RunTranscoding(context_.workers(), bytes->size(), [&] { AddRecords(jobs); });
    co_await transcode;
    session_->configs = ShareConfigsOf(taken.settings(), context_.settings(), context_.loop().clock().WallMillis());
    co_return client::Error();
  }

  // May run on a worker, while the connection waits.
  void AddRecords(std::map<std::pair<std::string_view, int32_t>, std::vector<AcquiredJob>>& jobs) {
    const MonotonicTime now = context_.loop().clock().Now();
    for (const auto& [id, topic] : topics_) {
      const std::string_view name = topic->topic().topic().name();
      for (auto each = jobs.lower_bound({name, 0}); each != jobs.end() && each->first.first == name; ++each) {
        AddPartition({id, each->first.second}, HasSetting(*topic, "timestamp_type", "append"), each->second, now);
      }
    }
  }

  void AddPartition(const SharePartition& partition, bool append_time, std::vector<AcquiredJob>& jobs, MonotonicTime now) {
    std::ranges::sort(jobs, {}, [](const AcquiredJob& job) { return job.record.offset; });
    wire::ShareFetchResponsePartition& result = results_[partition];
    std::vector<wire::AcquiredRecords>& ranges = result.acquired_records;
    std::vector<wire::LooseRecord> records;
    for (const AcquiredJob& job : jobs) {
      const int64_t offset = job.record.offset;
      // After a reset, a record can be a job beside its own redriven dead letter. The second one waits for its lease.
      if (!records.empty() && records.back().offset == offset) continue;
      records.push_back(job.record);
      session_->Hold(partition, offset, std::string(job.receipt), now);
      const auto deliveries = static_cast<int16_t>(std::min<int64_t>(job.delivery, INT16_MAX));
      if (!ranges.empty() && ranges.back().last_offset + 1 == offset && ranges.back().delivery_count == deliveries)
        ++ranges.back().last_offset;
      else ranges.push_back({.first_offset = offset, .last_offset = offset, .delivery_count = deliveries});
    }
    wire::FetchOptions options;  // a job does not show its producer's codec, and every share consumer has LZ4
    if (context_.settings().fetch_compression != FetchCompression::kNone) options.compression = kafka_batch::Compression::kLz4;
    const Result<Bytes> batches = wire::TranscodeLoose(records, append_time, options);
    if (batches.ok()) result.records = *batches;
    else ranges.clear();
    if (!batches.ok()) SetItemError(result, wire::ErrorCode::kCorruptMessage, batches.status().message());
  }

  Context& context_;
  const wire::ShareFetchRequest& request_;
  const bool fetches_;
  std::shared_ptr<ShareSession> session_;  // in use by this exchange
  ShareConfigs configs_;
  std::map<wire::Uuid, TopicPointer> topics_;  // without those that have failed
  std::vector<Acknowledgement> acknowledgements_;
  std::map<SharePartition, wire::ShareFetchResponsePartition> results_;
  wire::ShareFetchResponse response_;
};

Task<wire::ShareFetchResponse> HandleShareFetch(Context& context, const wire::ShareFetchRequest& request) {
  ShareExchange exchange(context, request);
  co_return co_await exchange.Run();
}

Task<wire::ShareAcknowledgeResponse> HandleShareAcknowledge(Context& context, const wire::ShareAcknowledgeRequest& request) {
  const wire::ShareFetchRequest fetch{.group_id = request.group_id,
                                      .member_id = request.member_id,
                                      .share_session_epoch = request.share_session_epoch,
                                      .is_renew_ack = request.is_renew_ack,
                                      .topics = request.topics};
  const wire::ShareFetchResponse fetched = co_await HandleShareFetch(context, fetch);
  wire::ShareAcknowledgeResponse response{.error_code = fetched.error_code,
                                          .error_message = fetched.error_message,
                                          .acquisition_lock_timeout_ms = fetched.acquisition_lock_timeout_ms};
  for (const wire::ShareFetchResponseTopic& topic : fetched.responses) {
    wire::ShareAcknowledgeResponseTopic& added = response.responses.emplace_back();
    added.topic_id = topic.topic_id;
    for (const wire::ShareFetchResponsePartition& partition : topic.partitions) {
      added.partitions.push_back({.partition_index = partition.partition_index, .error_code = partition.acknowledge_error_code});
    }
  }
  co_return response;
}

}  // namespace

void RegisterShareFetchHandlers(DispatchTable& table) {
  table.Add(&HandleShareFetch);
  table.Add(&HandleShareAcknowledge);
}

}  // namespace flotilla::gateway::kafka
