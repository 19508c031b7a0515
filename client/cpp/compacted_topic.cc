#include "client/cpp/compacted_topic.h"

#include "client/cpp/call_for_result.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

constexpr int32_t kScanPageRecords = 1000;

KeyedRecord KeyedRecordOf(const v1::StoredRecord& stored) {
  const v1::Record& record = stored.record();
  KeyedRecord keyed{.key = record.key(),
                    .value = record.value(),
                    .timestamp_ms = record.has_timestamp_ms() ? record.timestamp_ms() : stored.append_timestamp_ms(),
                    .partition = stored.partition(),
                    .offset = stored.offset()};
  for (const v1::Header& header : record.headers()) keyed.headers.emplace_back(header.key(), header.value());
  return keyed;
}

}  // namespace

Result<std::optional<KeyedRecord>> CompactedTopic::Get(std::string_view key, KeyReadOptions options) {
  if (const Result<int32_t> known = client_.PartitionCount(topic_); !known.ok()) return known.error();  // discovers the nodes
  v1::LookupRequest request;
  request.mutable_topic()->set_name(topic_);
  request.add_keys(std::string(key));
  request.set_stale_ok(options.stale_ok);
  v1::LookupResponse response;
  Error error = CallForResult(client_, PathOf<v1::LookupRequest>(), CallEffect::kReads, request, &response);
  if (!error.ok()) return error;
  if (!response.results(0).has_record()) return std::optional<KeyedRecord>();
  return std::optional(KeyedRecordOf(response.results(0).record()));
}

Error CompactedTopic::Scan(std::string_view prefix, const std::function<bool(const KeyedRecord&)>& visit, KeyReadOptions options) {
  if (const Result<int32_t> known = client_.PartitionCount(topic_); !known.ok()) return known.error();
  v1::ScanRequest request;
  request.mutable_topic()->set_name(topic_);
  request.set_key_prefix(std::string(prefix));
  request.set_page_size(kScanPageRecords);
  request.set_stale_ok(options.stale_ok);
  do {
    v1::ScanResponse page;
    if (Error error = client_.Call(request, &page); !error.ok()) return error;
    for (const v1::StoredRecord& record : page.records()) {
      if (!visit(KeyedRecordOf(record))) return {};
    }
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  return {};
}

Result<RecordMetadata> CompactedTopic::Put(std::string_view key, std::string_view value, KeyCondition condition) {
  return Write(key, value, condition);
}

Result<RecordMetadata> CompactedTopic::Delete(std::string_view key, KeyCondition condition) { return Write(key, std::nullopt, condition); }

Result<CompactedTopic::Writer> CompactedTopic::TakeWriter() {
  if (const std::lock_guard lock(mutex_); !idle_writers_.empty()) {
    const Writer writer = idle_writers_.back();
    idle_writers_.pop_back();
    return writer;
  }
  if (const Result<int32_t> known = client_.PartitionCount(topic_); !known.ok()) return known.error();
  v1::InitProducerRequest request;
  request.mutable_topic()->set_name(topic_);
  v1::InitProducerResponse response;
  if (Error error = client_.Call(request, &response); !error.ok()) return error;
  return Writer{.producer_id = response.producer_id(), .epoch = response.producer_epoch(), .partition_count = response.partition_count()};
}

Result<RecordMetadata> CompactedTopic::Write(std::string_view key, std::optional<std::string_view> value, KeyCondition condition) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(Writer writer, TakeWriter());
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(topic_);
  request.set_partition_count(writer.partition_count);
  v1::ProduceItem& item = *request.add_items();
  if (condition.kind == KeyCondition::Kind::kOffset) item.set_expected_key_offset(condition.offset);
  item.set_expected_key_absent(condition.kind == KeyCondition::Kind::kAbsent);
  v1::RecordBatch& batch = *item.mutable_batch();
  batch.set_producer_id(writer.producer_id);
  batch.set_producer_epoch(writer.epoch);
  batch.set_base_sequence(writer.next_sequence++);
  v1::Record& record = *batch.mutable_records()->add_records();
  record.set_key(std::string(key));
  if (value) record.set_value(std::string(*value));
  v1::ProduceResponse response;
  Error error = CallForResult(client_, PathOf<v1::ProduceRequest>(), CallEffect::kWrites, request, &response);
  // After any other failure the write may still be in flight, so its producer id is not used again.
  if (error.ok() || error.reason() == reasons::kKeyChanged) {
    const std::lock_guard lock(mutex_);
    idle_writers_.push_back(writer);
  }
  if (!error.ok()) return error;
  const v1::ProduceResult& result = response.results(0);
  if (result.placements().empty()) {
    return Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kIfIdempotent, "the response does not say where the record is");
  }
  return RecordMetadata{.partition = result.placements(0).partition(), .offset = result.placements(0).base_offset()};
}

}  // namespace flotilla::client
