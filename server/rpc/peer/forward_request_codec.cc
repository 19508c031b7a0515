// The requests of forward_codec.h.
#include <algorithm>
#include <chrono>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "flotilla/v1/common.pb.h"
#include "server/broker/conditions.h"
#include "server/rpc/peer/forward_codec.h"
#include "server/rpc/peer/forward_fields.h"

namespace flotilla::rpc {
inline namespace {

using broker::ForwardAppend;
using broker::ForwardCancel;
using broker::ForwardFetch;
using broker::ForwardLocate;
using broker::ForwardMarkers;
using broker::ForwardRequest;
using broker::Unskippable;
using forward_fields::CheckSize;
using forward_fields::Encode;
using forward_fields::PutMessage;
using forward_fields::PutProducer;
using forward_fields::PutRecords;
using forward_fields::ReadMessage;
using forward_fields::ReadProducerField;
using forward_fields::TakeScope;
using partition::Acks;
using partition::Codec;
using partition::ProducerBatch;
using partition::RecordBuffer;
using partition::StartPosition;

// --- Small parts

uint64_t Milliseconds(Duration duration) {
  return static_cast<uint64_t>(std::max<int64_t>(0, std::chrono::floor<std::chrono::milliseconds>(duration).count()));
}
Duration FromMilliseconds(uint64_t milliseconds) {
  constexpr uint64_t kDay = 24ull * 60 * 60 * 1000;  // longer is as good as for ever, and does not overflow
  return std::chrono::milliseconds(std::min(milliseconds, kDay));
}
uint64_t Clamped(size_t value) { return std::min<size_t>(value, std::numeric_limits<uint32_t>::max()); }

// What stands in front of a part's operation.
struct CallContext {
  NodeId origin;
  NodeId target;
  Bytes principal;
  Bytes client_address;
  uint64_t timeout_ms = 0;
};
template <typename Out>
void PutFields(Out& out, const CallContext& context) {
  out.Varint(1, context.origin.value());
  out.Varint(2, context.target.value());
  out.Payload(3, context.principal);
  out.Payload(4, context.client_address);
  out.Varint(5, context.timeout_ms);
}
void ReadFields(WireReader& in, CallContext* context) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: context->origin = NodeId{in.Varint()}; break;
      case 2: context->target = NodeId{in.Varint()}; break;
      case 3: context->principal = in.Slice(limits::kMiB); break;
      case 4: context->client_address = in.Slice(limits::kMiB); break;
      case 5: context->timeout_ms = in.Varint(); break;
      default: in.Skip();
    }
  }
}

template <typename Out>
struct PutPosition {
  Out& out;
  void operator()(const partition::Earliest&) const { out.AlwaysVarint(1, 1); }
  void operator()(const partition::Latest&) const { out.AlwaysVarint(1, 2); }
  void operator()(const Offset& offset) const { out.AlwaysVarint(2, offset.value()); }
  void operator()(const partition::AtTime& time) const { out.AlwaysVarint(3, static_cast<uint64_t>(time.timestamp_ms)); }
  void operator()(const partition::LastRecords& last) const { out.AlwaysVarint(4, last.count); }
};
template <typename Out>
void PutFields(Out& out, const StartPosition& position) {
  std::visit(PutPosition<Out>{out}, position);
}
StartPosition ReadPoint(uint64_t point) {
  if (point == 2) return partition::Latest{};
  return partition::Earliest{};
}
void ReadFields(WireReader& in, StartPosition* position) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: *position = ReadPoint(in.Varint()); break;
      case 2: *position = Offset{in.Varint()}; break;
      case 3: *position = partition::AtTime{.timestamp_ms = in.Signed()}; break;
      case 4: *position = partition::LastRecords{.count = in.Varint()}; break;
      default: in.Skip();
    }
  }
}

// --- Batches: RawRecordBatch, as a producer sends it

// The batch in front of an append's other fields.
struct OutgoingBatch {
  const ForwardAppend& append;
};
template <typename Out>
void PutFields(Out& out, const OutgoingBatch& outgoing) {
  const partition::PreparedBatch& batch = outgoing.append.batch;
  out.Varint(5, static_cast<uint64_t>(batch.codec));
  out.Varint(6, batch.summary.records);
  out.Varint(7, batch.uncompressed_bytes);
  out.AlwaysFixed32(10, batch.crc32c);
  PutProducer(out, outgoing.append.producer);
  PutRecords(out, batch.codec, batch.records.AsBytes());
  out.Varint(17, outgoing.append.producer.sequence_wraps ? 1 : 0);
  out.Varint(25, outgoing.append.producer.accept_unknown_producer ? 1 : 0);
  out.Varint(26, outgoing.append.producer.deduplicate_by_sequence ? 1 : 0);
  out.Varint(27, batch.kafka_size_bytes);
}
struct IncomingBatch {
  Status refusal;  // it says something that this version does not know and must not skip
  std::optional<RecordBuffer> records;
  partition::BatchClaims claims;
  uint32_t codec = 0;
  uint32_t kafka_size_bytes = 0;
  ProducerBatch producer;
};
void ReadFields(WireReader& in, IncomingBatch* batch) {
  uint64_t scope = 0;
  const auto allocate = [&](size_t bytes) { return batch->records.emplace(bytes).data(); };
  while (in.Next()) {
    switch (in.field()) {
      case 5: batch->codec = in.Varint32(); break;
      case 6: batch->claims.record_count = in.Varint32(); break;
      case 7: batch->claims.uncompressed_bytes = in.Varint32(); break;
      case 10: batch->claims.crc32c = in.Fixed32(); break;
      case 15:
      case 16: in.CopyTo(partition::kBatchRecordsBytesMax, allocate); break;
      case 17: batch->producer.sequence_wraps = in.Bool(); break;
      case 25: batch->producer.accept_unknown_producer = in.Bool(); break;
      case 26: batch->producer.deduplicate_by_sequence = in.Bool(); break;
      case 27: batch->kafka_size_bytes = in.Varint32(); break;
      default:
        if (ReadProducerField(in, &batch->producer, &scope)) break;
        RefuseUnknown(Unskippable::kBatchAttribute, in.field(), "RecordBatch", &batch->refusal);
        in.Skip();
    }
  }
  TakeScope(in, scope, &batch->producer);
}

// --- Operations

template <typename Out>
void PutFields(Out& out, const partition::CopyAppend& copy) {
  out.Varint(1, copy.mode_epoch);
  out.Varint(2, copy.expected_end_offset.value());
  out.Varint(3, copy.base_offset.value());
  out.Varint(4, static_cast<uint64_t>(copy.append_timestamp_ms));
  out.Varint(5, static_cast<uint64_t>(copy.timestamp_type));
  out.Varint(6, copy.barrier ? 1 : 0);
}
void ReadFields(WireReader& in, partition::CopyAppend* copy) {
  uint64_t type = 0;
  while (in.Next()) {
    switch (in.field()) {
      case 1: copy->mode_epoch = in.Varint32(); break;
      case 2: copy->expected_end_offset = Offset{in.Varint()}; break;
      case 3: copy->base_offset = Offset{in.Varint()}; break;
      case 4: copy->append_timestamp_ms = in.Signed(); break;
      case 5: type = in.Varint(); break;
      case 6: copy->barrier = in.Bool(); break;
      default: in.Skip();
    }
  }
  if (type > static_cast<uint64_t>(partition::TimestampType::kAppendTime))
    return in.Fail("the unknown timestamp type " + std::to_string(type));
  if (type != 0) copy->timestamp_type = static_cast<partition::TimestampType>(type);
}

template <typename Out>
void PutFields(Out& out, const ForwardAppend& append) {
  if (!append.copy || append.batch.summary.records != 0) PutMessage(out, 1, OutgoingBatch{append});
  out.Varint(2, static_cast<uint64_t>(append.acks) + 1);
  if (append.expected_next_offset) out.AlwaysVarint(3, append.expected_next_offset->value());
  if (append.after) out.AlwaysVarint(4, *append.after);
  out.Varint(5, append.link.chain);
  out.Varint(6, append.link.number);
  if (append.key_condition && append.key_condition->offset) out.AlwaysVarint(7, append.key_condition->offset->value());
  if (append.key_condition && !append.key_condition->offset) out.Varint(8, 1);
  if (append.fence) {
    out.Payload(32, Bytes(append.fence->name));
    out.AlwaysVarint(33, static_cast<uint64_t>(append.fence->token));
  }
  out.Fixed64(34, append.transaction.value());
  out.Varint(35, append.from_coordinator ? 1 : 0);
  if (append.copy) PutMessage(out, 40, *append.copy);
}
struct IncomingAppend {
  Status refusal;
  IncomingBatch batch;
  Acks acks = Acks::kQuorum;
  std::optional<Offset> expected_next_offset;
  std::optional<uint64_t> after;
  partition::ChainLink link;
  std::optional<partition::KeyCondition> key_condition;
  std::optional<broker::Fence> fence;
  TransactionId transaction;
  bool from_coordinator = false;
  std::optional<partition::CopyAppend> copy;
};
Acks ReadAcks(WireReader& in) {
  const uint64_t number = in.Varint();
  if (number > 3) in.Fail("unknown acks " + std::to_string(number));
  return number == 2 ? Acks::kLeader : number == 3 ? Acks::kNone : Acks::kQuorum;
}
void ReadFields(WireReader& in, IncomingAppend* append) {
  const auto fence = [append]() -> broker::Fence& { return append->fence ? *append->fence : append->fence.emplace(); };
  while (in.Next()) {
    switch (in.field()) {
      case 1: ReadMessage(in, &append->batch); break;
      case 2: append->acks = ReadAcks(in); break;
      case 3: append->expected_next_offset = Offset{in.Varint()}; break;
      case 4: append->after = in.Varint(); break;
      case 5: append->link.chain = in.Varint(); break;
      case 6: append->link.number = in.Varint(); break;
      case 7: append->key_condition.emplace().offset = Offset{in.Varint()}; break;
      case 8:
        if (in.Bool() && !append->key_condition) append->key_condition.emplace();
        break;
      case 32: fence().name = in.Slice(limits::kMiB).view(); break;
      case 33: fence().token = static_cast<int64_t>(in.Varint()); break;
      case 34: append->transaction = TransactionId{in.Fixed64()}; break;
      case 35: append->from_coordinator = in.Bool(); break;
      case 40: ReadMessage(in, &append->copy.emplace()); break;
      default: RefuseUnknown(Unskippable::kCondition, in.field(), "ForwardedAppend", &append->refusal); in.Skip();
    }
  }
}

template <typename Out>
void PutFields(Out& out, const ForwardFetch& fetch) {
  PutMessage(out, 1, fetch.start);
  out.Varint(2, Clamped(fetch.min_bytes));
  out.Varint(3, Clamped(Milliseconds(fetch.max_wait)));
  out.Varint(4, Clamped(fetch.max_bytes));
  out.Varint(5, static_cast<uint64_t>(fetch.read_since_ms));
  out.Varint(6, fetch.follower_ok ? 1 : 0);
}
void ReadFields(WireReader& in, ForwardFetch* fetch) {
  fetch->min_bytes = 0;  // what is not sent
  while (in.Next()) {
    switch (in.field()) {
      case 1: ReadMessage(in, &fetch->start); break;
      case 2: fetch->min_bytes = in.Varint32(); break;
      case 3: fetch->max_wait = FromMilliseconds(in.Varint32()); break;
      case 4: fetch->max_bytes = in.Varint32(); break;
      case 5: fetch->read_since_ms = in.Signed(); break;
      case 6: fetch->follower_ok = in.Varint() != 0; break;
      default: in.Skip();
    }
  }
}

// The ids with this outcome, as packed fixed64.
Bytes PackedIds(const ForwardMarkers& markers, TransactionOutcome outcome) {
  std::string packed;
  for (const TransactionMarker& marker : markers.markers) {
    if (marker.outcome != outcome) continue;
    for (unsigned shift = 0; shift < 64; shift += 8) packed.push_back(static_cast<char>(marker.id.value() >> shift));
  }
  return Bytes(std::move(packed));
}
template <typename Out>
void PutFields(Out& out, const ForwardMarkers& markers) {
  out.Payload(1, PackedIds(markers, TransactionOutcome::kCommitted));
  out.Payload(2, PackedIds(markers, TransactionOutcome::kAborted));
}
void ReadMarkers(WireReader& in, TransactionOutcome outcome, std::vector<TransactionMarker>* markers) {
  in.Fixed64s([&](uint64_t id) {
    if (id == 0) return in.Fail("a marker without a transaction");
    if (markers->size() == partition::limits::kMarkersPerEntryMax) return in.Fail("too many markers");
    markers->push_back({.id = TransactionId{id}, .outcome = outcome});
  });
}
void ReadFields(WireReader& in, ForwardMarkers* markers) {
  while (in.Next()) {
    switch (in.field()) {
      case 1: ReadMarkers(in, TransactionOutcome::kCommitted, &markers->markers); break;
      case 2: ReadMarkers(in, TransactionOutcome::kAborted, &markers->markers); break;
      default: in.Skip();
    }
  }
  if (markers->markers.empty()) in.Fail("no markers");
}

// The default is not sent.
template <typename Out>
void PutIsolation(Out& out, IsolationLevel isolation) {
  if (isolation == IsolationLevel::kReadUncommitted) out.Varint(10, v1::ISOLATION_LEVEL_READ_UNCOMMITTED);
}
IsolationLevel ReadIsolation(WireReader& in) {
  return in.Varint() == v1::ISOLATION_LEVEL_READ_UNCOMMITTED ? IsolationLevel::kReadUncommitted : IsolationLevel::kReadCommitted;
}

template <typename Out>
void PutFields(Out& /*out*/, const ForwardCancel& /*cancel*/) {}
void ReadFields(WireReader& in, ForwardCancel* /*cancel*/) {
  while (in.Next()) in.Skip();
}

template <typename Out>
struct PutOperation {
  Out& out;
  void operator()(const ForwardAppend& append) const { PutMessage(out, 5, append); }
  void operator()(const ForwardFetch& fetch) const {
    PutMessage(out, 6, fetch);
    PutIsolation(out, fetch.isolation);
  }
  void operator()(const ForwardLocate& locate) const {
    PutMessage(out, 7, locate.position);
    PutIsolation(out, locate.isolation);
  }
  void operator()(const ForwardCancel& cancel) const { PutMessage(out, 8, cancel); }
  void operator()(const ForwardMarkers& markers) const { PutMessage(out, 9, markers); }
};

// --- A part

CallContext ContextOf(const ForwardRequest& request) {
  return {.origin = request.origin,
          .target = request.target,
          .principal = Bytes::Static(request.principal),
          .client_address = Bytes::Static(request.client_address),
          .timeout_ms = std::max<uint64_t>(1, Milliseconds(request.timeout))};
}

template <typename Out>
void PutFields(Out& out, const ForwardRequest& request) {
  out.Varint(1, request.id);
  PutMessage(out, 2, ContextOf(request));
  out.Payload(3, Bytes::Copy(request.topic.bytes()));
  out.Varint(4, request.partition);
  std::visit(PutOperation<Out>{out}, request.operation);
}

struct IncomingPart {
  uint64_t id = 0;
  CallContext context;
  Bytes topic;
  uint32_t partition = 0;
  std::variant<std::monostate, IncomingAppend, ForwardFetch, ForwardLocate, ForwardCancel, ForwardMarkers> operation;
};
void ReadFields(WireReader& in, IncomingPart* part) {
  IsolationLevel isolation = IsolationLevel::kReadCommitted;
  while (in.Next()) {
    switch (in.field()) {
      case 1: part->id = in.Varint(); break;
      case 2: ReadMessage(in, &part->context); break;
      case 3: part->topic = in.Slice(Uuid::kBytes); break;
      case 4: part->partition = in.Varint32(); break;
      case 5: ReadMessage(in, &part->operation.emplace<IncomingAppend>()); break;
      case 6: ReadMessage(in, &part->operation.emplace<ForwardFetch>()); break;
      case 7: ReadMessage(in, &part->operation.emplace<ForwardLocate>().position); break;
      case 8: ReadMessage(in, &part->operation.emplace<ForwardCancel>()); break;
      case 9: ReadMessage(in, &part->operation.emplace<ForwardMarkers>()); break;
      case 10: isolation = ReadIsolation(in); break;
      default: in.Skip();
    }
  }
  if (auto* fetch = std::get_if<ForwardFetch>(&part->operation)) fetch->isolation = isolation;
  if (auto* locate = std::get_if<ForwardLocate>(&part->operation)) locate->isolation = isolation;
}

const char* const kRequestName = "forwarded call";

Result<ForwardAppend> Prepare(IncomingAppend append) {
  FLOTILLA_RETURN_IF_ERROR(append.refusal);
  FLOTILLA_RETURN_IF_ERROR(append.batch.refusal);
  FLOTILLA_ASSIGN_OR_RETURN(const Codec codec, append.batch.codec == 0 ? Codec::kNone : partition::CodecOf(append.batch.codec));
  append.batch.claims.codec = codec;
  const bool without_batch = append.copy && !append.batch.records;
  if (!append.batch.records) append.batch.records.emplace(0);
  FLOTILLA_ASSIGN_OR_RETURN(
      partition::PreparedBatch batch,
      without_batch ? partition::EmptyBatch() : partition::PrepareBatch(*std::move(append.batch.records), append.batch.claims));
  batch.kafka_size_bytes = append.batch.kafka_size_bytes;
  return ForwardAppend{.batch = std::move(batch),
                       .producer = append.batch.producer,
                       .after = append.after,
                       .link = append.link,
                       .acks = append.acks,
                       .expected_next_offset = append.expected_next_offset,
                       .key_condition = append.key_condition,
                       .fence = append.fence,
                       .transaction = append.transaction,
                       .from_coordinator = append.from_coordinator,
                       .copy = append.copy};
}

// What the parts of an operation become; those that need no checking are what they were read as.
struct Finish {
  DecodedForward& decoded;
  void operator()(std::monostate) const {}
  void operator()(IncomingAppend append) const {
    Result<ForwardAppend> prepared = Prepare(std::move(append));
    if (!prepared.ok()) {
      decoded.refusal = prepared.status();
      return;
    }
    decoded.request.operation = *std::move(prepared);
  }
  template <typename Operation>
  void operator()(Operation operation) const {
    decoded.request.operation = std::move(operation);
  }
};

}  // namespace

EncodedMessage EncodeForwardRequest(const ForwardRequest& request) { return Encode(request); }

Result<DecodedForward> DecodeForwardRequest(google::protobuf::io::ZeroCopyInputStream& pieces, size_t bytes) {
  FLOTILLA_RETURN_IF_ERROR(CheckSize(kRequestName, bytes));
  WireReader in(kRequestName, pieces, bytes);
  IncomingPart part;
  ReadFields(in, &part);
  const std::optional<Uuid> topic = part.topic.empty() ? Uuid() : Uuid::FromBytes(part.topic.view());
  if (!topic) in.Fail("a topic id of " + std::to_string(part.topic.size()) + " bytes, not 16");
  if (std::holds_alternative<std::monostate>(part.operation)) {
    in.Fail("a part without an operation, or with one of a newer version");
  }
  if (!in.ok()) return in.status();
  DecodedForward decoded{.request = {.id = part.id,
                                     .origin = part.context.origin,
                                     .target = part.context.target,
                                     .principal = std::string(part.context.principal.view()),
                                     .client_address = std::string(part.context.client_address.view()),
                                     .timeout = FromMilliseconds(part.context.timeout_ms),
                                     .topic = *topic,
                                     .partition = part.partition,
                                     .operation = ForwardCancel{}},
                         .refusal = {}};
  std::visit(Finish{decoded}, std::move(part.operation));
  return decoded;
}

}  // namespace flotilla::rpc
