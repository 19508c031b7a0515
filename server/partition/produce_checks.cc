#include "server/partition/produce_checks.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "server/errors/refusal.h"
#include "server/partition/compaction/compacted_records.h"
#include "server/partition/keys/unapplied_keys.h"
#include "server/partition/record_walk.h"
#include "server/partition/transactions/transaction_marker.h"

namespace flotilla::partition {
namespace {

SequenceVerdict Refused(Status status) { return {.kind = SequenceVerdict::Kind::kRefused, .offset = {}, .status = std::move(status)}; }

size_t BatchBytesMax(const ProduceCall& call, const PartitionConfig& config) {
  size_t bytes = config.batch_bytes_max;
  if (config.keeps_keys) bytes = std::min(bytes, kCompactedRecordsBytesMax);
  if (call.transaction != TransactionId{}) bytes = std::min(bytes, kTransactionalRecordsBytesMax);
  return bytes;
}

}  // namespace

SequencedBatch SequenceOf(const ProduceCall& call) {
  return {.producer = call.producer, .count = call.batch.summary.records, .after = call.after};
}

std::string_view OnlyKeyOf(const ProduceCall& call) {
  RecordWalk walk(call.batch.records.view());
  CHECK(walk.Next());
  return *walk.record().key;
}

Status KeyChanged(const KeyOffsets& offsets) {
  const std::string expected = offsets.expected ? std::to_string(offsets.expected->value()) : "none";
  const std::string actual = offsets.actual ? std::to_string(offsets.actual->value()) : "none";
  return Refuse(Refusal::kKeyChanged, "the key's newest record is " + (offsets.actual ? "at offset " + actual : actual) + ", and not " +
                                          (offsets.expected ? "at " + expected : expected) + " as expected; read it again before you retry")
      .With("expected", expected)
      .With("actual", actual);
}

Status ProducePath::CheckTransaction(const ProduceCall& call) const {
  if (call.transaction == TransactionId{}) return {};
  if (!context_.config.transactions) {
    return Refuse(Refusal::kTransactionsDisabled, "the topic does not accept transactions; set its setting transactions to true");
  }
  if (call.acks != Acks::kQuorum) return Status(Reason::kInvalidArgument, "a batch in a transaction needs acks QUORUM");
  const TransactionIndex& applied = context_.machine.transactions();
  if (pending_transactions_.IsOpen(applied, call.transaction)) return {};
  if (pending_transactions_.OpenCount(applied) < limits::kOpenTransactionsMax) return {};
  return Status(Reason::kOverloaded, std::to_string(limits::kOpenTransactionsMax) +
                                         " transactions are open in this partition, and that is the limit; try again shortly")
      .With("limit", limits::kOpenTransactionsMax);
}

Status ProducePath::CheckLimits(const ProduceCall& call) const {
  const PartitionConfig& config = context_.config;
  const NumberedBytes& largest = call.batch.summary.largest;
  if (call.batch.kafka_size_bytes > config.record_bytes_max) {
    return Refuse(Refusal::kRecordTooLarge, "the batch has " + std::to_string(call.batch.kafka_size_bytes) +
                                                " bytes; max.message.bytes of the topic is " + std::to_string(config.record_bytes_max))
        .With("record", largest.record)
        .With("value", call.batch.kafka_size_bytes)
        .With("limit", config.record_bytes_max);
  }
  if (call.batch.kafka_size_bytes == 0 && largest.bytes > config.record_bytes_max) {
    return Refuse(Refusal::kRecordTooLarge, "record " + std::to_string(largest.record) + " takes " + std::to_string(largest.bytes) +
                                                " bytes; the limit of the topic is " + std::to_string(config.record_bytes_max))
        .With("record", largest.record)
        .With("value", largest.bytes)
        .With("limit", config.record_bytes_max);
  }
  const size_t batch_bytes_max = BatchBytesMax(call, config);
  if (call.batch.records.size() > batch_bytes_max) {
    return Status(Reason::kLimitExceeded, "a batch of " + std::to_string(call.batch.records.size()) + " bytes; the limit of the topic is " +
                                              std::to_string(batch_bytes_max) + "; send fewer records at a time")
        .With("value", call.batch.records.size())
        .With("limit", batch_bytes_max);
  }
  return {};
}

Status ProducePath::CheckTimes(const RecordSetSummary& summary, int64_t now_ms) const {
  if (context_.config.timestamp_type == TimestampType::kAppendTime) return {};
  const int64_t behind_ms_max = context_.config.timestamp_behind_ms_max;
  if (behind_ms_max >= 0 && summary.min_timestamp_ms != kNoTimestamp && summary.min_timestamp_ms < now_ms - behind_ms_max) {
    return Refuse(Refusal::kTimestampOutOfRange, "a record has the timestamp " + std::to_string(summary.min_timestamp_ms) + ", more than " +
                                                     std::to_string(behind_ms_max) + " ms behind the broker's clock (" +
                                                     std::to_string(now_ms) + "); is it in milliseconds, and are the clocks right?")
        .With("timestamp_ms", std::to_string(summary.min_timestamp_ms))
        .With("limit_ms", std::to_string(now_ms - behind_ms_max));
  }
  const int64_t limit = now_ms + std::min(context_.config.timestamp_ahead_ms_max, INT64_MAX - now_ms);
  if (summary.latest.timestamp_ms <= limit) return {};
  return Refuse(Refusal::kTimestampOutOfRange,
                "record " + std::to_string(summary.latest.record) + " has the timestamp " + std::to_string(summary.latest.timestamp_ms) +
                    ", more than " + std::to_string(context_.config.timestamp_ahead_ms_max) + " ms ahead of the broker's clock (" +
                    std::to_string(now_ms) + "); is it in milliseconds, and are the clocks right?")
      .With("timestamp_ms", std::to_string(summary.latest.timestamp_ms))
      .With("limit_ms", std::to_string(limit))
      .With("record", summary.latest.record);
}

KeyPosition ProducePath::NewestOfKey(const ProduceCall& call) const {
  const std::string_view key = OnlyKeyOf(call);
  const KeyPosition* newest = context_.unapplied_keys->Find(key);
  if (newest == nullptr) newest = context_.machine.keys().Find(key);
  if (newest != nullptr) return *newest;
  return call.key_condition->stored.value_or(KeyPosition{.index = {}, .offset = {}, .deleted = true});
}

Status ProducePath::CheckKey(const ProduceCall& call) const {
  // The log is checked too, because a new leader's settings may lag.
  if (context_.config.transactions || context_.machine.transactions().used()) {
    return Refuse(Refusal::kUnsupported, "a topic that accepts transactions does not support conditions on keys; use another topic");
  }
  RecordWalk walk(call.batch.records.view());
  FLOTILLA_RETURN_IF_ERROR(context_.KnowsKeys());
  if (call.batch.codec != Codec::kNone || call.batch.summary.records != 1 || !walk.Next() || !walk.record().key) {
    return Status(Reason::kInvalidArgument, "a condition on a key is for one plain record with a key; send it as an item of its own");
  }
  if (!context_.unapplied_keys->Read(context_)) {
    return Status(Reason::kNoLeader, "the leader is still reading its log; try again shortly");
  }
  const KeyPosition newest = NewestOfKey(call);
  const std::optional<Offset> actual = context_.machine.key_bounds().HasValue(newest) ? std::optional(newest.offset) : std::nullopt;
  return actual == call.key_condition->offset ? Status() : KeyChanged({.expected = call.key_condition->offset, .actual = actual});
}

Status ProducePath::CheckEndOffset(Offset expected) const {
  const Offset end = context_.handle.end().end_offset;
  if (expected == end) return {};
  return Refuse(Refusal::kOffsetMismatch, "the batch expects to get offset " + std::to_string(expected.value()) + ", and " +
                                              std::to_string(end.value()) + " is next; read the new records before you retry")
      .With("expected", expected.value())
      .With("actual", end.value());
}

Status ProducePath::CheckCopy(const ProduceCall& call, const CopyAppend& copy) const {
  const bool conditional = call.expected_next_offset || call.key_condition || call.fence;
  if (conditional || call.producer != ProducerBatch{} || call.transaction != TransactionId{} || call.acks != Acks::kQuorum) {
    return Status(Reason::kInvalidArgument, "an append to a copy needs acks QUORUM, and has no producer id, transaction or condition");
  }
  FLOTILLA_RETURN_IF_ERROR(ValidateCopyAppend(copy, call.batch.summary.records));
  if (call.batch.summary.records != 0) FLOTILLA_RETURN_IF_ERROR(CheckCopiedAppendTime(copy, context_.around.clock.WallMillis()));
  FLOTILLA_RETURN_IF_ERROR(CheckAcceptsCopyAppend(context_.config, copy));
  return copy.barrier ? Status() : CheckEndOffset(copy.expected_end_offset);
}

uint32_t ProducePath::LogModeEpoch() const {
  const uint32_t applied = context_.machine.mode_epoch();
  // Proposals of an earlier term are applied or lost by the time this replica serves again.
  return proposed_mode_epoch_ > applied && proposed_mode_epoch_in_ == context_.handle.term() ? proposed_mode_epoch_ : applied;
}

SequenceVerdict ProducePath::Decide(const ProduceCall& call, bool linked, int64_t now_ms) const {
  if (Status status = context_.MayServe(); !status.ok()) return Refused(status);
  if (Status status = CheckModeIsCurrent(context_.config, LogModeEpoch()); !status.ok()) return Refused(status);
  if (!linked) return Refused(Refuse(Refusal::kOutOfOrder, "the previous batch of the same stream has not arrived; send that one first"));
  if (call.copy) {
    const Status status = CheckCopy(call, *call.copy);
    return status.ok() ? SequenceVerdict() : Refused(status);
  }
  if (Status status = CheckTransaction(call); !status.ok()) return Refused(status);
  SequenceVerdict verdict;
  if (call.producer.producer_id != 0) verdict = pending_.Judge(context_.machine.producers(), SequenceOf(call));
  if (verdict.kind == SequenceVerdict::Kind::kDuplicate) return verdict;
  // Before a sequence error: the batches behind a rejected one are out of order only because of the mode.
  if (Status status = CheckWritable(context_.config); !status.ok()) return Refused(status);
  if (verdict.kind != SequenceVerdict::Kind::kNew) return verdict;
  if (Status status = call.fence ? call.fence() : Status(); !status.ok()) return Refused(status);
  if (Status status = CheckLimits(call); !status.ok()) return Refused(status);
  if (Status status = CheckTimes(call.batch.summary, now_ms); !status.ok()) return Refused(status);
  if (call.expected_next_offset) {
    if (Status status = CheckEndOffset(*call.expected_next_offset); !status.ok()) return Refused(status);
  }
  if (call.key_condition) {
    if (Status status = CheckKey(call); !status.ok()) return Refused(status);
  }
  return verdict;
}

}  // namespace flotilla::partition
