#include "server/rpc/client/produce_codec.h"

#include <limits>
#include <utility>

#include "server/broker/conditions.h"
#include "server/errors/refusal.h"
#include "server/rpc/client/limits.h"
#include "server/rpc/wire_reader.h"

namespace flotilla::rpc::client {
namespace {

using broker::Unskippable;
using google::protobuf::io::ZeroCopyInputStream;

void ReadTopic(WireReader& in, RawTopic* topic) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: topic->name = in.Text(); break;
      case 2: topic->topic_namespace = in.Text(); break;
      case 3: topic->topic_id = in.Text(); break;
      default: in.Skip();
    }
  }
}

void ReadFence(WireReader& in, broker::Fence* fence) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: fence->name = in.Text(); break;
      case 2: fence->token = in.Signed(); break;
      default: in.Skip();
    }
  }
}

void ReadCopyAppend(WireReader& in, broker::RawCopyAppend* copy) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: copy->mode_epoch = in.Int32(); break;
      case 2: copy->expected_end_offset = in.Signed(); break;
      case 3: copy->base_offset = in.Signed(); break;
      case 4: copy->append_timestamp_ms = in.Signed(); break;
      case 5: copy->timestamp_type = in.Int32(); break;
      case 6: copy->barrier = in.Bool(); break;
      default: in.Skip();
    }
  }
}

struct BatchTarget {
  RawBatch* batch;
  Status* refusal;
};

void ReadContent(WireReader& in, bool compressed, BatchTarget* to) {
  if (to->batch->content) {
    in.Skip();
    if (to->refusal->ok()) {
      *to->refusal = Refuse(Refusal::kCorruptRecords, "the batch has records twice; write `records` or `compressed_records`, once");
    }
    return;
  }
  // The only copy of records that there is.
  in.CopyTo(std::numeric_limits<size_t>::max(), [to](size_t bytes) { return to->batch->content.emplace(bytes).data(); });
  to->batch->compressed = compressed;
}

void ReadBatch(WireReader& in, BatchTarget* to) {
  RawBatch& batch = *to->batch;
  while (in.Next()) {
    switch (in.field()) {
      case 5: batch.codec = in.Int32(); break;
      case 6: batch.record_count = in.Int32(); break;
      case 7: batch.uncompressed_bytes = in.Int32(); break;
      case 10: batch.crc32c = in.Fixed32(); break;
      case 11: batch.producer_id = in.Signed(); break;
      case 12: batch.producer_epoch = in.Int32(); break;
      case 13: batch.base_sequence = in.Signed(); break;
      case 15: ReadContent(in, false, to); break;
      case 16: ReadContent(in, true, to); break;
      case 17: batch.sequence_wraps = in.Bool(); break;
      case 25: batch.accept_unknown_producer = in.Bool(); break;
      case 26: batch.deduplicate_by_sequence = in.Bool(); break;
      case 27: batch.kafka_size_bytes = in.Int32(); break;
      default:  // unknown, or written by brokers only
        RefuseUnknown(Unskippable::kBatchAttribute, in.field(), "RecordBatch", to->refusal);
        in.Skip();
    }
  }
}

void ReadItem(WireReader& in, RawItem* item) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: item->partition = in.Int32(); break;
      case 2: {
        if (!item->batch) item->batch.emplace();
        BatchTarget to{.batch = &*item->batch, .refusal = &item->refusal};
        in.Message(&to, ReadBatch);
        break;
      }
      case 3: item->expected_next_offset = in.Signed(); break;
      case 32: item->expected_key_offset = in.Signed(); break;
      case 33: item->expected_key_absent = in.Bool(); break;
      case 40: in.Message(item->copy ? &*item->copy : &item->copy.emplace(), ReadCopyAppend); break;
      default: RefuseUnknown(Unskippable::kCondition, in.field(), "ProduceItem", &item->refusal); in.Skip();
    }
  }
}

void ReadItems(WireReader& in, RawProduce* request) {
  if (request->items.size() < limits::kItemsMax) {
    in.Message(&request->items.emplace_back(), ReadItem);
    return;
  }
  in.Skip();
  if (!request->refusal.ok()) return;
  request->refusal =
      Status(Reason::kLimitExceeded, "more than " + std::to_string(limits::kItemsMax) + " items in a request; send several requests")
          .With("field", "items")
          .With("limit", limits::kItemsMax);
}

void ReadRequest(WireReader& in, RawProduce* request) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: in.Message(&request->topic, ReadTopic); break;
      case 2: ReadItems(in, request); break;
      case 3: request->acks = in.Int32(); break;
      case 4: request->partition_count = in.Int32(); break;
      case 32: in.Message(request->fence ? &*request->fence : &request->fence.emplace(), ReadFence); break;
      case 33: request->transaction_id = in.Signed(); break;
      default: RefuseUnknown(Unskippable::kCondition, in.field(), "ProduceRequest", &request->refusal); in.Skip();
    }
  }
}

void ReadStreamRequest(WireReader& in, RawStreamRequest* request) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: request->correlation_id = in.Signed(); break;
      case 2: in.Message(&request->request, ReadRequest); break;
      case 3: request->combine_answers = in.Bool(); break;
      default: in.Skip();
    }
  }
}

bool IsOneCopyAppend(const RawProduce& request) { return request.items.size() == 1 && request.items.front().copy.has_value(); }

}  // namespace

Status CheckRequestBytes(size_t bytes) {
  if (bytes <= limits::kRequestBytesMax) return {};
  return OverLimit("request",
                   "a request of " + std::to_string(bytes) + " bytes; the limit is " + std::to_string(limits::kRequestBytesMax) +
                       ", send several requests",
                   bytes, limits::kRequestBytesMax);
}

Result<RawProduce> ReadProduceRequest(ZeroCopyInputStream& in, size_t bytes) {
  if (bytes > limits::kCopyRequestBytesMax) return CheckRequestBytes(bytes);
  WireReader reader("produce request", in, bytes);
  RawProduce request;
  ReadRequest(reader, &request);
  if (!IsOneCopyAppend(request)) FLOTILLA_RETURN_IF_ERROR(CheckRequestBytes(bytes));
  if (!reader.status().ok()) return reader.status();
  return request;
}

Result<RawStreamRequest> ReadProduceStreamRequest(ZeroCopyInputStream& in, size_t bytes) {
  RawStreamRequest request;
  if (bytes > limits::kCopyRequestBytesMax) request.request.refusal = CheckRequestBytes(bytes);
  WireReader reader("produce request", in, bytes);
  if (request.request.refusal.ok()) {
    ReadStreamRequest(reader, &request);
    if (bytes > limits::kRequestBytesMax && !IsOneCopyAppend(request.request)) {
      request.request = {};
      request.request.refusal = CheckRequestBytes(bytes);
      return request;
    }
  } else if (reader.Next() && reader.field() == 1) {
    request.correlation_id = reader.Signed();  // serializers write it first: enough to answer
  } else {
    return request.request.refusal;
  }
  if (!reader.status().ok()) return reader.status();
  return request;
}

}  // namespace flotilla::rpc::client
