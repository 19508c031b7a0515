#include "client/gateway/schemas/registry_log.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "client/cpp/client.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/produce.pb.h"

namespace flotilla::gateway {
namespace {

constexpr size_t kRegistryReadBytes = size_t{1} << 20;
constexpr Duration kRegistryBackoff = std::chrono::milliseconds(50);
// A reader that pauses for longer than tombstones are retained misses deletions, so it starts over.
constexpr Duration kRegistryPauseMax = std::chrono::minutes(30);
// JSON's escapes can double the largest schema.
constexpr size_t kRegistryRecordBytesMax = 4 * schemas::kSchemaBytesMax;

bool IsTransientError(const client::Error& error) { return client::WorthAnotherAttempt(error, /*idempotent=*/true); }

const std::string& IdOfTopic(const v1::TopicMetadata& topic) { return topic.topic().topic().topic_id(); }

client::Error ApplyRecords(client::FetchedMessage& message, schemas::Registry& registry) {
  if (client::Error error = client::Unpack(&message); !error.ok()) return error;
  size_t skipped = 0;
  client::RecordCursor record(message);
  while (record.Next()) skipped += registry.Apply(record.key().value_or(""), record.value()) ? 0 : 1;
  LOG_IF(WARNING, skipped > 0) << "skipped records of the schema registry that are malformed or in another context: count=" << skipped
                               << " before_offset=" << message.next_offset;
  return record.ok() ? client::Error() : schemas::kRegistryUnavailable("a batch is malformed");
}

v1::ProduceRequest ConditionalAppend(const RegistrySnapshot& basis, const std::vector<schemas::RegistryRecord>& records,
                                     const std::string& author, const v1::InitProducerResponse& producer) {
  v1::ProduceRequest request;
  request.mutable_topic()->set_topic_id(IdOfTopic(*basis.topic));
  v1::ProduceItem& item = *request.add_items();
  item.set_partition(0);
  item.set_expected_next_offset(basis.end_offset);
  item.mutable_batch()->set_producer_id(producer.producer_id());
  item.mutable_batch()->set_producer_epoch(producer.producer_epoch());
  for (const schemas::RegistryRecord& one : records) {
    v1::Record& record = *item.mutable_batch()->mutable_records()->add_records();
    record.set_key(one.key);
    if (!author.empty()) {
      v1::Header& header = *record.add_headers();
      header.set_key("flotilla-user");
      header.set_value(author);
    }
    if (one.value) record.set_value(*one.value);
  }
  return request;
}

}  // namespace

Task<client::Result<RegistrySnapshot>> RegistryLog::Sync(std::stop_token stop, MonotonicTime deadline) {
  const MonotonicTime called_at = loop_.Now();
  const Mutex::Lock lock = co_await reading_.Acquire(stop, deadline);
  if (lock == nullptr) co_return Explained(schemas::kRegistryUnavailable("it was not read in time"));
  Caller caller = Caller::Gateway(stop);
  while (synced_at_ <= called_at) {
    const MonotonicTime began = loop_.Now();
    const client::Error error = co_await ReadToEnd(caller, deadline);
    if (error.ok()) {
      synced_at_ = began;
      break;
    }
    if (!IsTransientError(error) || loop_.Now() + kRegistryBackoff >= deadline) co_return Explained(error);
    const bool slept = co_await Sleep(loop_, kRegistryBackoff, stop);
    if (!slept) co_return CancelledError();
  }
  co_return RegistrySnapshot{.registry = registry_, .generation = generation_, .topic = topic_, .end_offset = next_offset_};
}

// Unlike a fetch, ListOffsets is never answered by a deposed leader.
Task<client::Error> RegistryLog::ReadToEnd(Caller& caller, MonotonicTime deadline) {
  v1::ListOffsetsRequest request;
  request.add_items()->mutable_topic()->set_name(name_);
  v1::ListOffsetsResponse response;
  const CallOptions options = OptionsUntil(deadline);
  client::Error error = co_await backend_.Call(caller, request, response, options);
  if (error.ok() && response.results_size() != 1) co_return schemas::kRegistryUnavailable("the response to ListOffsets is malformed");
  if (error.ok() && response.results(0).has_error()) error = client::Error::From(response.results(0).error());
  if (error.reason() == client::reasons::kTopicNotFound) {
    if (topic_ != nullptr) Reset(nullptr);
    co_return client::Error();
  }
  if (!error.ok()) co_return error;
  const client::Result<TopicPointer> topic = co_await backend_.Describe(caller, name_);
  if (!topic.ok()) co_return topic.error();
  if ((*topic)->partitions_size() != 1) co_return schemas::kNotPermitted("it must have exactly one partition");

  const v1::PartitionOffsets& offsets = response.results(0).offsets();
  const bool may_have_missed =
      offsets.high_watermark() > next_offset_ && synced_at_ != MonotonicTime() && loop_.Now() - synced_at_ > kRegistryPauseMax;
  if (topic_ == nullptr || IdOfTopic(*topic_) != IdOfTopic(**topic) || offsets.high_watermark() < next_offset_ || may_have_missed)
    Reset(*topic);
  topic_ = *topic;
  next_offset_ = std::max(next_offset_, offsets.log_start_offset());
  while (next_offset_ < offsets.high_watermark()) {
    if (loop_.Now() >= deadline) co_return schemas::kRegistryUnavailable("it is still being read");
    const client::Error failure = co_await ReadOnce(caller);
    if (!failure.ok()) co_return failure;
  }
  co_return client::Error();
}

Task<client::Error> RegistryLog::ReadOnce(Caller& caller) {
  PartitionRead read{.topic = name_, .offset = next_offset_, .bytes_max = kRegistryReadBytes};
  const Task<void> fetch = backend_.Read(caller, std::span(&read, 1), LongPoll{.bytes_max = kRegistryReadBytes});
  co_await fetch;
  if (!read.result.error.ok()) co_return read.result.error;
  if (!read.advances() || read.topic_id != IdOfTopic(*topic_))
    co_return schemas::kRegistryUnavailable("its newest records cannot be read yet");
  client::Error error;
  const bool is_shared = registry_.use_count() > 1;
  std::shared_ptr<schemas::Registry> changed = registry_;
  const Task<void> apply = workers_.Run([&] {
    if (is_shared) changed = std::make_shared<schemas::Registry>(*registry_);
    error = ApplyRecords(read.result, *changed);
  });
  co_await apply;
  registry_ = std::move(changed);
  ++generation_;
  if (error.ok()) next_offset_ = read.result.next_offset;
  co_return error;
}

// Each append has a producer id of its own. The partition recognizes a retry before it checks the condition, so the outcome is definite.
Task<client::Result<bool>> RegistryLog::Append(const RegistrySnapshot& basis, const std::vector<schemas::RegistryRecord>& records,
                                               std::string author, std::stop_token stop, MonotonicTime deadline) {
  Caller caller = Caller::Gateway(stop);
  if (basis.topic == nullptr) {
    const client::Error error = co_await Create(caller, deadline);
    if (error.ok() || error.reason() == "TOPIC_EXISTS") co_return false;
    co_return Explained(error);
  }
  if (const client::Error error = CheckSettings(basis); !error.ok()) co_return error;
  v1::InitProducerRequest init;
  init.mutable_topic()->set_name(name_);
  v1::InitProducerResponse producer;
  CallOptions options = OptionsUntil(deadline);
  client::Error error = co_await backend_.Call(caller, init, producer, options);
  if (!error.ok()) co_return Explained(error);
  const v1::ProduceRequest request = ConditionalAppend(basis, records, author, producer);
  while (true) {
    v1::ProduceResponse response;
    options = OptionsUntil(deadline);
    const client::Error failure = co_await backend_.Call(caller, request, response, options);
    error = failure.ok() && response.results_size() != 1 ? schemas::kRegistryUnavailable("the response to Produce is malformed") : failure;
    if (error.ok() && response.results(0).has_error()) error = client::Error::From(response.results(0).error());
    if (error.ok() || error.reason() == "OFFSET_MISMATCH") co_return error.ok();
    if (!IsTransientError(error)) co_return Explained(error);
    const bool slept = co_await Sleep(loop_, kRegistryBackoff, stop);
    if (!slept || loop_.Now() >= deadline) co_return Explained(error.Prefixed("the change may have been applied"));
  }
}

client::Error RegistryLog::CheckSettings(const RegistrySnapshot& snapshot) const {
  if (snapshot.topic == nullptr || HasSetting(*snapshot.topic, "cleanup", "compact")) return {};
  return Explained(schemas::kNotPermitted("retention would delete schemas; run: flotilla topic alter " + name_ + " --set cleanup=compact"));
}

Task<client::Error> RegistryLog::Create(Caller& caller, MonotonicTime deadline) {
  const CallOptions options = OptionsUntil(deadline);
  v1::ListTopicsRequest list;
  list.set_name_prefix(name_);
  list.set_deleted(true);
  v1::ListTopicsResponse deleted;
  const client::Error error = co_await backend_.Call(caller, list, deleted, options);
  if (!error.ok()) co_return error;
  if (std::ranges::any_of(deleted.topics(), [this](const v1::Topic& topic) { return topic.topic().name() == name_; })) {
    co_return schemas::kNotPermitted(
        "it was deleted, and a new one would give the same ids to other schemas; run: flotilla topic undelete " + name_);
  }
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(name_);
  request.set_partition_count(1);
  (*request.mutable_config())["cleanup"] = "compact";
  (*request.mutable_config())["record_bytes_max"] = std::to_string(kRegistryRecordBytesMax);
  v1::CreateTopicResponse response;
  co_return co_await backend_.Call(caller, request, response, options);
}

CallOptions RegistryLog::OptionsUntil(MonotonicTime deadline) const {
  return {.timeout = std::max<Duration>(deadline - loop_.Now(), kRegistryBackoff), .address = backend_.LeaderOf(name_, 0)};
}

void RegistryLog::Reset(TopicPointer topic) {
  registry_ = std::make_shared<schemas::Registry>();
  ++generation_;
  topic_ = std::move(topic);
  next_offset_ = 0;
  synced_at_ = MonotonicTime();
}

// The gateway's own credentials must not be taken for the client's.
client::Error RegistryLog::Explained(const client::Error& error) const {
  const client::Error named = error.Prefixed("the registry's topic " + name_);
  return error.code() == client::ErrorCode::kUnauthenticated ? schemas::kRegistryUnavailable(std::string(named.message())) : named;
}

}  // namespace flotilla::gateway
