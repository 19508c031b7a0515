// The answers of forward_codec.h.
#include <optional>
#include <string>
#include <variant>

#include "flotilla/v1/common.pb.h"
#include "server/errors/error_codec.h"
#include "server/rpc/peer/forward_codec.h"
#include "server/rpc/peer/forward_fields.h"

namespace flotilla::rpc {
inline namespace {

using broker::ForwardAnswer;
using forward_fields::CheckSize;
using forward_fields::Encode;
using forward_fields::PutMessage;
using forward_fields::PutProducer;
using forward_fields::PutRecords;
using forward_fields::ReadMessage;
using forward_fields::ReadProducerField;
using forward_fields::TakeScope;
using partition::BatchHeader;
using partition::Codec;
using partition::FetchedBatch;
using partition::FetchResult;
using partition::ProduceResult;
using partition::TimestampType;

const char* const kAnswerName = "answer to a forwarded call";

// --- Batches: RawRecordBatch, as the leader stores it

template <typename Out>
void PutTimestamp(Out& out, uint32_t field, int64_t timestamp_ms) {
  if (timestamp_ms != kNoTimestamp) out.AlwaysVarint(field, static_cast<uint64_t>(timestamp_ms));
}
template <typename Out>
void PutFields(Out& out, const FetchedBatch& batch) {
  out.Varint(1, batch.base_offset.value());
  out.Varint(2, batch.leader_epoch.value());
  out.Varint(3, static_cast<uint64_t>(batch.header.append_timestamp_ms));
  out.Varint(4, static_cast<uint64_t>(batch.header.timestamp_type));
  out.Varint(5, static_cast<uint64_t>(batch.header.codec));
  out.Varint(6, batch.record_count);
  out.Varint(7, batch.header.uncompressed_bytes);
  PutTimestamp(out, 8, batch.min_timestamp_ms);
  PutTimestamp(out, 9, batch.max_timestamp_ms);
  out.AlwaysFixed32(10, batch.header.crc32c);
  PutProducer(out, batch.header.producer);
  PutRecords(out, batch.header.codec, batch.records);
}
void ReadFields(WireReader& in, FetchedBatch* batch) {
  BatchHeader& header = batch->header;
  uint64_t timestamp_type = 0, codec = 0, scope = 0;
  while (in.Next()) {
    switch (in.field()) {
      case 1: batch->base_offset = Offset{in.Varint()}; break;
      case 2: batch->leader_epoch = Term{in.Varint()}; break;
      case 3: header.append_timestamp_ms = in.Signed(); break;
      case 4: timestamp_type = in.Varint(); break;
      case 5: codec = in.Varint(); break;
      case 6: batch->record_count = in.Varint32(); break;
      case 7: header.uncompressed_bytes = in.Varint32(); break;
      case 8: batch->min_timestamp_ms = in.Signed(); break;
      case 9: batch->max_timestamp_ms = in.Signed(); break;
      case 10: header.crc32c = in.Fixed32(); break;
      case 15:
      case 16: batch->records = in.Slice(partition::kBatchRecordsBytesMax); break;
      default:
        if (!ReadProducerField(in, &header.producer, &scope)) in.Skip();
    }
  }
  if (codec > UINT8_MAX || !partition::IsCodec(static_cast<uint32_t>(codec))) {
    return in.Fail("a stored batch of the unknown codec " + std::to_string(codec));
  }
  if (timestamp_type < 1 || timestamp_type > 2) {
    return in.Fail("a stored batch of the unknown timestamp type " + std::to_string(timestamp_type));
  }
  header.codec = static_cast<Codec>(codec);
  header.timestamp_type = static_cast<TimestampType>(timestamp_type);
  TakeScope(in, scope, &header.producer);
}

// --- Answers

struct LeaderHint {
  NodeId node;
  Term epoch;
};
template <typename Out>
void PutFields(Out& out, const LeaderHint& leader) {
  out.Varint(3, leader.node.value());
  out.Varint(5, leader.epoch.value());
}
void ReadFields(WireReader& in, LeaderHint* leader) {
  while (in.Next()) {
    switch (in.field()) {
      case 3: leader->node = NodeId{in.Varint()}; break;
      case 5: leader->epoch = Term{in.Varint()}; break;
      default: in.Skip();
    }
  }
}

// StoredRecord, without the partition, which who asked knows.
template <typename Out>
void PutFields(Out& out, const partition::KeyedRecord& record) {
  out.Payload(1, record.record);
  out.Varint(3, record.offset.value());
  out.Varint(4, static_cast<uint64_t>(record.append_timestamp_ms));
}
void ReadFields(WireReader& in, partition::KeyedRecord* record) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: record->record = in.Slice(partition::kBatchRecordsBytesMax); break;
      case 3: record->offset = Offset{in.Varint()}; break;
      case 4: record->append_timestamp_ms = in.Signed(); break;
      default: in.Skip();
    }
  }
}

// A ProduceResult: Placement. Where nothing was appended it is not sent.
template <typename Out>
void PutFields(Out& out, const ProduceResult& result) {
  out.AlwaysVarint(3, result.base_offset.value());
  out.Varint(4, result.record_count);
  out.Varint(5, result.deduplicated);
  out.Varint(6, static_cast<uint64_t>(result.append_timestamp_ms));
  if (result.current) PutMessage(out, 7, *result.current);
}
void ReadFields(WireReader& in, ProduceResult* result) {
  while (in.Next()) {
    switch (in.field()) {
      case 3: result->base_offset = Offset{in.Varint()}; break;
      case 4: result->record_count = in.Varint32(); break;
      case 5: result->deduplicated = in.Bool(); break;
      case 6: result->append_timestamp_ms = in.Signed(); break;
      case 7: ReadMessage(in, &result->current.emplace()); break;
      default: in.Skip();
    }
  }
}

// A FetchResult: RawFetchedPartition.
template <typename Out>
void PutFields(Out& out, const FetchResult& result) {
  out.Varint(4, result.start_offset.value());
  for (const FetchedBatch& batch : result.batches) PutMessage(out, 5, batch);
  out.Varint(6, result.next_offset.value());
  out.Varint(7, result.log_start_offset.value());
  out.Varint(8, result.high_watermark.value());
  out.Varint(9, result.caught_up ? 1 : 0);
  out.Varint(10, static_cast<uint64_t>(result.read_since_ms));
}
void ReadFields(WireReader& in, FetchResult* result) {
  while (in.Next()) {
    switch (in.field()) {
      case 4: result->start_offset = Offset{in.Varint()}; break;
      case 5: ReadMessage(in, &result->batches.emplace_back()); break;
      case 6: result->next_offset = Offset{in.Varint()}; break;
      case 7: result->log_start_offset = Offset{in.Varint()}; break;
      case 8: result->high_watermark = Offset{in.Varint()}; break;
      case 9: result->caught_up = in.Varint() != 0; break;
      case 10: result->read_since_ms = in.Signed(); break;
      default: in.Skip();
    }
  }
}

// OpenTransaction, without the coordinator's fields.
template <typename Out>
void PutFields(Out& out, const partition::OpenTransaction& open) {
  out.Varint(1, open.id.value());
  out.Varint(2, open.first_offset.value());
  out.Varint(3, static_cast<uint64_t>(open.append_timestamp_ms));
  out.Varint(4, open.producer_id);
}
void ReadFields(WireReader& in, partition::OpenTransaction* open) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: open->id = TransactionId{in.Varint()}; break;
      case 2: open->first_offset = Offset{in.Varint()}; break;
      case 3: open->append_timestamp_ms = in.Signed(); break;
      case 4: open->producer_id = in.Varint(); break;
      default: in.Skip();
    }
  }
}

// A FetchResult as the answer to a lookup: ListOffsetsResult, and the PartitionOffsets in it.
struct FoundOffsets {
  Offset offset;
  Offset log_start_offset;
  Offset high_watermark;
};
template <typename Out>
void PutFields(Out& out, const FoundOffsets& found) {
  out.Varint(3, found.offset.value());
  out.Varint(4, found.log_start_offset.value());
  out.Varint(5, found.high_watermark.value());
}
void ReadFields(WireReader& in, FoundOffsets* found) {
  while (in.Next()) {
    switch (in.field()) {
      case 3: found->offset = Offset{in.Varint()}; break;
      case 4: found->log_start_offset = Offset{in.Varint()}; break;
      case 5: found->high_watermark = Offset{in.Varint()}; break;
      default: in.Skip();
    }
  }
}
struct Lookup {
  FoundOffsets offsets;
  Term leader_epoch;
  std::optional<int64_t> timestamp_ms;
};
template <typename Out>
void PutFields(Out& out, const Lookup& lookup) {
  PutMessage(out, 2, lookup.offsets);
  out.Varint(3, lookup.leader_epoch.value());
  if (lookup.timestamp_ms) out.AlwaysVarint(4, static_cast<uint64_t>(*lookup.timestamp_ms));
}
void ReadFields(WireReader& in, Lookup* lookup) {
  while (in.Next()) {
    switch (in.field()) {
      case 2: ReadMessage(in, &lookup->offsets); break;
      case 3: lookup->leader_epoch = Term{in.Varint()}; break;
      case 4: lookup->timestamp_ms = in.Signed(); break;
      default: in.Skip();
    }
  }
}
Lookup LookupOf(const FetchResult& result) {
  return {.offsets = {.offset = result.start_offset, .log_start_offset = result.log_start_offset, .high_watermark = result.high_watermark},
          .leader_epoch = result.leader_epoch,
          .timestamp_ms = result.start_timestamp_ms};
}
FetchResult ResultOf(const Lookup& lookup) {
  FetchResult result;
  result.start_offset = lookup.offsets.offset;
  result.next_offset = lookup.offsets.offset;
  result.log_start_offset = lookup.offsets.log_start_offset;
  result.high_watermark = lookup.offsets.high_watermark;
  result.leader_epoch = lookup.leader_epoch;
  result.start_timestamp_ms = lookup.timestamp_ms;
  return result;
}

template <typename Out>
struct PutResult {
  Out& out;
  Asked asked;
  void operator()(std::monostate) const {}
  void operator()(const ProduceResult& result) const { PutMessage(out, 4, result); }
  void operator()(const FetchResult& result) const {
    if (asked == Asked::kLocate) {
      PutMessage(out, 6, LookupOf(result));
    } else {
      PutMessage(out, 5, result);
    }
    out.Varint(7, result.compaction_revision.value());
    if (result.oldest_open) PutMessage(out, 8, *result.oldest_open);
    out.Varint(9, result.compaction_point.value());
  }
};

// An answer with its error as it travels, encoded once.
struct OutgoingAnswer {
  const ForwardAnswer& answer;
  Asked asked;
  Bytes error;
};
template <typename Out>
void PutFields(Out& out, const OutgoingAnswer& outgoing) {
  const ForwardAnswer& answer = outgoing.answer;
  out.Varint(1, answer.id);
  out.Payload(2, outgoing.error);
  const LeaderHint leader{.node = answer.leader, .epoch = answer.leader_epoch};
  if (leader.node.value() != 0 || leader.epoch.value() != 0) PutMessage(out, 3, leader);
  std::visit(PutResult<Out>{out, outgoing.asked}, answer.result);
}

// Nothing long-lived is made of an answer, but a slow reader may wait with few records of a large one.
void CopySmallShare(size_t received_bytes, ForwardAnswer* answer) {
  auto* result = std::get_if<FetchResult>(&answer->result);
  if (result == nullptr) return;
  size_t records_bytes = 0;
  for (const FetchedBatch& batch : result->batches) records_bytes += batch.records.size();
  if (records_bytes >= received_bytes / limits::kSharedBufferShare) return;
  for (FetchedBatch& batch : result->batches) batch.records = Bytes::Copy(batch.records.view());
}

}  // namespace

EncodedMessage EncodeForwardAnswer(const ForwardAnswer& answer, Asked asked) {
  return Encode(OutgoingAnswer{
      .answer = answer, .asked = asked, .error = answer.status.ok() ? Bytes() : Bytes(ToError(answer.status).SerializeAsString())});
}

Result<ForwardAnswer> DecodeForwardAnswer(const Bytes& encoded) {
  FLOTILLA_RETURN_IF_ERROR(CheckSize(kAnswerName, encoded.size()));
  WireReader in(kAnswerName, encoded);
  ForwardAnswer answer;
  Bytes error;
  LeaderHint leader;
  Lookup lookup;
  LogIndex compaction_revision;
  Offset compaction_point;
  std::optional<partition::OpenTransaction> oldest_open;
  while (in.Next()) {
    switch (in.field()) {
      case 1: answer.id = in.Varint(); break;
      case 2: error = in.Slice(limits::kMiB); break;
      case 3: ReadMessage(in, &leader); break;
      case 4: ReadMessage(in, &answer.result.emplace<ProduceResult>()); break;
      case 5: ReadMessage(in, &answer.result.emplace<FetchResult>()); break;
      case 6:
        ReadMessage(in, &lookup);
        answer.result = ResultOf(lookup);
        break;
      case 7: compaction_revision = LogIndex{in.Varint()}; break;
      case 8: ReadMessage(in, &oldest_open.emplace(partition::OpenTransaction{})); break;
      case 9: compaction_point = Offset{in.Varint()}; break;
      default: in.Skip();
    }
  }
  v1::Error parsed;
  if (!error.empty() && !parsed.ParseFromArray(error.data(), static_cast<int>(error.size()))) in.Fail("a broken error");
  if (!in.ok()) return in.status();
  if (!error.empty()) answer.status = ToStatus(parsed);
  answer.leader = leader.node;
  answer.leader_epoch = leader.epoch;
  if (auto* fetched = std::get_if<FetchResult>(&answer.result)) {
    fetched->compaction_revision = compaction_revision;
    fetched->compaction_point = compaction_point;
    fetched->oldest_open = oldest_open;
  }
  CopySmallShare(encoded.size(), &answer);
  return answer;
}

}  // namespace flotilla::rpc
