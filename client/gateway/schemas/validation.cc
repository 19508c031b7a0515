#include "client/gateway/schemas/validation.h"

#include <utility>

#include "client/gateway/cluster/limits.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "storage/kafka/records.h"

namespace flotilla::gateway {
namespace {

// Runs on a worker. The batch is decompressed anew for each step, so that it takes no memory while the registry is asked.
struct BatchCheck {
  client::Result<client::FetchedMessage> Unpacked() const {
    client::FetchedMessage message{.next_offset = batch.record_count, .batches = {batch}};
    if (batch.codec == client::Codec::kKafka) {
      const Result<Bytes> records = kafka_batch::ToRecordSet(batch.records, batch.uncompressed_bytes);
      if (!records.ok()) return schemas::kInvalidRecord(std::string(records.status().message()));
      message.bytes = *records;
      message.batches = {{.record_count = batch.record_count, .records = records->view()}};
    }
    if (client::Error error = client::Unpack(&message); !error.ok()) return error;
    return message;
  }

  void CollectNames() {
    const client::Result<client::FetchedMessage> message = Unpacked();
    if (message.ok()) schemas::CollectSchemaNames(*message, kSchemaNamesMax, names);
    names.insert(schemas::KeySubjectOf(topic));
  }

  void Validate(const SchemaSet& set) {
    const client::Result<client::FetchedMessage> message = Unpacked();
    result = {.error = message.error()};
    if (!message.ok()) return;
    schemas::Budget budget = schemas::Budget::ForRecords(message->batches.front().records.size());
    const schemas::FindSchema find = set.Finder();
    for (client::RecordCursor record(*message); result.error.ok() && record.Next();) {
      result = {.error = schemas::ValidateRecord(topic, level, record, find, budget),
                .record_index = static_cast<int32_t>(record.offset())};
    }
  }

  const std::string& topic;
  const schemas::Validation level;
  const client::BatchView& batch;
  std::set<schemas::SchemaName> names = {};
  ValidationResult result = {};
};

}  // namespace

schemas::Validation ValidationOf(const v1::TopicMetadata& topic) {
  if (HasSetting(topic, "schema_validation", "id")) return schemas::Validation::kId;
  return HasSetting(topic, "schema_validation", "payload") ? schemas::Validation::kPayload : schemas::Validation::kOff;
}

Task<client::Error> RefuseUnvalidatedWrites(Backend& backend, Caller& caller, const google::protobuf::Message& call) {
  std::vector<const v1::TopicRef*> topics;
  if (const auto* produce = dynamic_cast<const v1::ProduceRequest*>(&call)) topics.push_back(&produce->topic());
  if (const auto* commit = dynamic_cast<const v1::CommitRequest*>(&call)) {
    for (const v1::ProduceRequest& write : commit->writes()) topics.push_back(&write.topic());
  }
  std::set<std::string> seen;
  for (const v1::TopicRef* reference : topics) {
    if (!seen.insert(reference->SerializeAsString()).second) continue;
    if (seen.size() > kCallItemsMax)
      co_return schemas::kBadRequest("a request writes to at most " + std::to_string(kCallItemsMax) + " topics");
    const client::Result<TopicPointer> topic = co_await backend.FindSettings(caller, *reference);
    // The nodes have a better message for a topic that is missing or denied.
    if (!topic.ok() && topic.error().retry() != client::Retry::kNever) co_return topic.error();
    if (topic.ok() && ValidationOf(**topic) != schemas::Validation::kOff) {
      co_return schemas::kInvalidRecord("the topic has schema_validation, which this method cannot check; POST to /topics/TOPIC/records");
    }
  }
  co_return client::Error();
}

Task<ValidationResult> ValidateBatch(SchemaService& service, Caller& caller, const v1::TopicMetadata& topic,
                                     const client::BatchView& batch) {
  BatchCheck check{.topic = topic.topic().topic().name(), .level = ValidationOf(topic), .batch = batch};
  const Task<void> collect = service.workers().Run([&check] { check.CollectNames(); });
  co_await collect;
  const std::stop_token stop = caller.stop;
  for (const auto freshness : {SchemaService::Freshness::kCached, SchemaService::Freshness::kCurrent}) {
    const SchemaSet set = co_await service.Resolve(check.names, freshness, stop);
    const Task<void> validate = service.workers().Run([&] { check.Validate(set); });
    co_await validate;
    const client::Error& error = check.result.error;
    if (error.ok()) co_return check.result;
    if (error.reason() != schemas::kInvalidRecord.reason) {
      co_return ValidationResult{.error =
                                     client::Error(client::ErrorCode::kUnavailable, schemas::kRegistryUnavailable.reason,
                                                   client::Retry::kSafe, "cannot validate the records: " + std::string(error.message()))};
    }
  }
  // The cause names subjects and fields.
  const std::string subject = check.topic + "-value";
  const client::Error denial = co_await service.CheckRight(caller, schemas::Right::kRegister, subject);
  co_return denial.ok() ? check.result : ValidationResult{.error = denial};
}

}  // namespace flotilla::gateway
