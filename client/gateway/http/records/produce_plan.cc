#include "client/gateway/http/records/produce_plan.h"

#include <algorithm>
#include <utility>

#include "client/cpp/record_size.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_parameters.h"
#include "client/gateway/http/records/record_support.h"
#include "client/text/text.h"
#include "flotilla/v1/records.pb.h"
#include "proto/partitioner.h"

namespace flotilla::gateway::web {
namespace {

size_t BatchBytesMaxOf(const v1::TopicMetadata& topic) {
  const std::optional<int64_t> setting = ParseDecimal(TopicSetting(topic, "batch_bytes_max"), kProduceBatchBytesMax);
  return setting ? static_cast<size_t>(*setting) : kProduceBatchBytesMax;
}

// Serialized RecordSets can be concatenated.
client::Result<std::string> EncodeAsRecordSet(cli::OwnedRecord owned) {
  v1::RecordSet set;
  v1::Record& record = *set.add_records();
  if (owned.key) record.set_key(std::move(*owned.key));
  if (owned.value) record.set_value(std::move(*owned.value));
  if (owned.timestamp_ms) record.set_timestamp_ms(*owned.timestamp_ms);
  for (auto& [name, value] : owned.headers) {
    if (!IsUtf8(name)) return BadRequest("the header name " + cli::WrongUtf8(name));
    v1::Header& header = *record.add_headers();
    header.set_key(std::move(name));
    header.set_value_is_null(!value);
    if (value) header.set_value(std::move(*value));
  }
  const size_t bytes = set.ByteSizeLong();
  if (bytes <= client::kSentRecordBytesMax) return set.SerializeAsString();
  return client::Error(client::ErrorCode::kInvalidArgument, "RECORD_TOO_LARGE", client::Retry::kNever,
                       "the record has " + std::to_string(bytes) + " bytes; over HTTP the limit is " +
                           std::to_string(client::kSentRecordBytesMax) + ", or the topic's record_bytes_max if that is smaller");
}

// The error of a batch, unless the nodes blame another of its records.
client::Error OwnErrorOf(const ProducePlan::Batch& batch, uint32_t record) {
  if (!batch.result || batch.result->ok()) return {};
  const std::optional<std::string> culprit = batch.result->error().Metadata("record");
  const std::optional<int64_t> number = ParseDecimal(culprit.value_or(""), static_cast<int64_t>(batch.lines.size()) - 1);
  return !number || *number == record ? batch.result->error() : client::Error();
}

std::string FailedLineJson(const ProducePlan::Batch& batch, uint32_t record) {
  const client::Error error = OwnErrorOf(batch, record);
  std::string json = "{\"line\":" + std::to_string(batch.lines[record]) + ",\"reason\":\"";
  json.append(error.ok() ? "NOT_WRITTEN" : error.reason()).append("\",\"retry\":\"").append(RetryName(error.retry())).append("\"}");
  return json;
}

}  // namespace

ProducePlan::ProducePlan(TopicPointer topic, int32_t keyless_partition)
    : topic_(std::move(topic)), keyless_partition_(keyless_partition), batch_bytes_max_(BatchBytesMaxOf(*topic_)) {}

client::Error ProducePlan::Add(cli::OwnedRecord record, uint32_t line) {
  if (records_.size() >= kProduceRecordsMax) {
    return {client::ErrorCode::kInvalidArgument, "REQUEST_TOO_LARGE", client::Retry::kNever,
            "a request has at most " + std::to_string(kProduceRecordsMax) + " records; send several requests"};
  }
  const int32_t count = topic_->partitions_size();
  const int32_t number = record.partition.value_or(record.key ? PartitionForKey(*record.key, count) : keyless_partition_);
  if (number >= count) return PartitionNotFound(*topic_, number);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string encoded, EncodeAsRecordSet(std::move(record)));

  const auto [index, is_new] = indexes_.emplace(number, static_cast<uint32_t>(partitions_.size()));
  if (is_new) partitions_.push_back({.number = number});
  std::vector<Batch>& batches = partitions_[index->second].batches;
  if (batches.empty() || batches.back().records.size() + encoded.size() > batch_bytes_max_) batches.emplace_back();
  Batch& batch = batches.back();
  records_.push_back({.partition_index = index->second,
                      .batch = static_cast<uint32_t>(batches.size() - 1),
                      .record = static_cast<uint32_t>(batch.lines.size())});
  batch.records += encoded;
  batch.lines.push_back(line);
  return {};
}

client::Error ProducePlan::FirstError(bool name_line) const {
  for (const Location& location : records_) {
    const Batch& batch = partitions_[location.partition_index].batches[location.batch];
    const client::Error error = OwnErrorOf(batch, location.record);
    if (!error.ok()) return name_line ? error.Prefixed("line " + std::to_string(batch.lines[location.record])) : error;
  }
  return {};
}

bool ProducePlan::NothingWasAppended() const {
  // A later batch is sent only after the first was acknowledged.
  return std::all_of(partitions_.begin(), partitions_.end(), [](const Partition& partition) {
    const std::optional<client::Result<int64_t>>& result = partition.batches.front().result;
    return !result || (!result->ok() && result->error().retry() != client::Retry::kIfIdempotent);
  });
}

// Topic names need no escapes in JSON.
Response ProducePlan::SingleRecordResponse() const {
  const Partition& partition = partitions_.front();
  return JsonResponse("{\"topic\":\"" + topic_->topic().topic().name() + "\",\"partition\":" + std::to_string(partition.number) +
                      ",\"offset\":" + std::to_string(**partition.batches.front().result) + "}");
}

Response ProducePlan::LinesResponse() const {
  size_t acknowledged = 0;
  std::string list;
  for (const Location& location : records_) {
    const Partition& partition = partitions_[location.partition_index];
    const Batch& batch = partition.batches[location.batch];
    if (!list.empty()) list += ',';
    if (!batch.result || !batch.result->ok()) {
      list += FailedLineJson(batch, location.record);
      continue;
    }
    ++acknowledged;
    list.append("{\"partition\":").append(std::to_string(partition.number));
    list.append(",\"offset\":").append(std::to_string(**batch.result + location.record)).append("}");
  }
  const std::string members = "\"acknowledged\":" + std::to_string(acknowledged) + ",\"records\":[" + list + "]";
  if (acknowledged == records_.size()) return JsonResponse("{\"topic\":\"" + topic_->topic().topic().name() + "\"," + members + "}");
  const client::Error first = FirstError(/*name_line=*/true);
  if (first.retry() != client::Retry::kSafe || NothingWasAppended()) return ErrorResponse(first, members);
  // Sending the whole request again would duplicate records.
  return ErrorResponse(client::Error(first.code(), first.reason(), client::Retry::kIfIdempotent, std::string(first.message())), members);
}

}  // namespace flotilla::gateway::web
