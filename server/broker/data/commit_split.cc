#include "server/broker/data/commit_split.h"

#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "server/broker/conditions.h"
#include "server/broker/data/produce_split.h"
#include "server/broker/limits.h"
#include "server/broker/routing/retry.h"
#include "server/errors/error_codec.h"
#include "server/errors/refusal.h"
#include "server/metadata/transactional_topics.h"

namespace flotilla::broker {
namespace {

void RefuseUnknownFields(const google::protobuf::Message& message, Unskippable kind, const char* name, Status* refusal) {
  const google::protobuf::UnknownFieldSet& unknown = message.GetReflection()->GetUnknownFields(message);
  for (int i = 0; i < unknown.field_count(); ++i) RefuseUnknown(kind, static_cast<uint32_t>(unknown.field(i).number()), name, refusal);
}

RawBatch RawBatchOf(const internal::v1::RawRecordBatch& batch) {
  RawBatch raw;
  raw.codec = batch.codec();
  raw.record_count = batch.record_count();
  raw.uncompressed_bytes = batch.uncompressed_bytes();
  if (batch.has_crc32c()) raw.crc32c = batch.crc32c();
  raw.sequence_wraps = batch.sequence_wraps();
  raw.compressed = batch.has_compressed_records();
  if (batch.has_records()) raw.content = partition::RecordBuffer::CopyOf(batch.records());
  if (raw.compressed) raw.content = partition::RecordBuffer::CopyOf(batch.compressed_records());
  return raw;
}

RawItem RawItemOf(const internal::v1::RawProduceItem& item) {
  RawItem raw;
  if (item.batch().producer_id() != 0) {
    raw.refusal = WrongField("batch.producer_id", "a batch of a Commit has a producer_id; leave it out, the Commit itself is deduplicated");
  }
  if (item.has_copy()) {
    raw.refusal = WrongField("copy", "an item of a Commit has copy; send it with Produce");
  }
  RefuseUnknownFields(item, Unskippable::kCondition, "ProduceItem", &raw.refusal);
  RefuseUnknownFields(item.batch(), Unskippable::kBatchAttribute, "RecordBatch", &raw.refusal);
  if (item.has_partition()) raw.partition = item.partition();
  if (item.has_batch()) raw.batch = RawBatchOf(item.batch());
  if (item.has_expected_next_offset()) raw.expected_next_offset = item.expected_next_offset();
  if (item.has_expected_key_offset()) raw.expected_key_offset = item.expected_key_offset();
  raw.expected_key_absent = item.expected_key_absent();
  return raw;
}

RawProduce RawProduceOf(const internal::v1::RawProduceRequest& write) {
  RawProduce raw;
  RefuseUnknownFields(write, Unskippable::kCondition, "ProduceRequest", &raw.refusal);
  raw.topic = {.name = write.topic().name(), .topic_namespace = write.topic().topic_namespace(), .topic_id = write.topic().topic_id()};
  for (const internal::v1::RawProduceItem& item : write.items()) raw.items.push_back(RawItemOf(item));
  raw.acks = write.acks();
  raw.partition_count = write.partition_count();
  if (write.has_fence()) raw.fence = Fence{.name = write.fence().name(), .token = write.fence().token()};
  return raw;
}

Status CheckCommitItemCount(const internal::v1::RawCommitRequest& request) {
  size_t items = 0;
  for (const internal::v1::RawProduceRequest& write : request.writes()) items += static_cast<size_t>(std::max(write.items_size(), 1));
  if (items <= limits::kRequestItemsMax) return {};
  return OverLimit("writes",
                   "the writes have " + std::to_string(items) + " items; the limit is " + std::to_string(limits::kRequestItemsMax) +
                       ", put more records into each batch",
                   items, limits::kRequestItemsMax);
}

Result<ProduceCommand> SplitWrite(const internal::v1::RawProduceRequest& write, const metadata::Image& image, ProduceSplitter& splitter) {
  if (write.transaction_id() != 0) {
    return WrongField("transaction_id", "a write of a Commit has a transaction_id; leave it out, the Commit is its own transaction");
  }
  Result<ProduceCommand> command = splitter.Split(RawProduceOf(write), image);
  if (!command.ok()) return command;
  if (command->acks != partition::Acks::kQuorum) return WrongField("acks", "a write of a Commit needs acks QUORUM; leave acks out");
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckAcceptsTransactions(*image.FindTopic(command->topic_id)));
  for (size_t item = 0; item < command->items.size(); ++item) {
    const Status& refusal = command->items[item].refusal;
    if (!refusal.ok()) return refusal.With("item", item);
  }
  return command;
}

}  // namespace

Result<PreparedWrites> SplitCommit(const internal::v1::RawCommitRequest& request, const metadata::Image& image, ProduceSplitter& splitter) {
  FLOTILLA_RETURN_IF_ERROR(CheckCommitItemCount(request));
  PreparedWrites writes;
  std::set<std::pair<Uuid, uint32_t>> partitions;
  for (const internal::v1::RawProduceRequest& write : request.writes()) {
    Result<ProduceCommand> command = SplitWrite(write, image, splitter);
    if (!command.ok()) return command.status().With("write", writes.commands.size());
    for (const ProduceItem& item : command->items) {
      for (const ProducePart& part : item.parts) partitions.emplace(command->topic_id, part.partition);
    }
    writes.commands.push_back(*std::move(command));
  }
  for (const auto& [topic, partition] : partitions) writes.partitions.push_back({.topic = topic, .partition = partition});
  return writes;
}

size_t UncompressedBytesOf(const internal::v1::RawCommitRequest& request) {
  size_t bytes = 0;
  for (const internal::v1::RawProduceRequest& write : request.writes()) {
    for (const internal::v1::RawProduceItem& item : write.items()) {
      const internal::v1::RawRecordBatch& batch = item.batch();
      bytes += batch.records().size() + batch.compressed_records().size() + static_cast<size_t>(std::max(batch.uncompressed_bytes(), 0));
    }
  }
  return bytes;
}

Status FirstErrorOf(const std::vector<v1::ProduceResponse>& responses) {
  Status first;
  for (size_t write = 0; write < responses.size(); ++write) {
    for (int item = 0; item < responses[write].results_size(); ++item) {
      // SplitCommit has refused invalid items, so each error is that of a placement.
      for (const v1::Placement& placement : responses[write].results(item).placements()) {
        if (!placement.has_error()) continue;
        Status status = ToStatus(placement.error()).With("write", write).With("item", static_cast<uint64_t>(item));
        if (!MayRetry(status, Idempotence::kIdempotent)) return status;
        if (first.ok()) first = std::move(status);
      }
    }
  }
  return first;
}

}  // namespace flotilla::broker
