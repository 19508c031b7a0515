// A transaction as its coordinator holds it in memory, and its conversions to and from rows.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "flotilla/internal/v1/transaction_state.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/metadata/uuid.h"
#include "server/transaction_types.h"
#include "storage/base/status.h"

namespace flotilla::transactions {

using internal::v1::TransactionalIdRow;
using internal::v1::TransactionChange;
using internal::v1::TransactionRow;

struct TopicPartition {
  Uuid topic;
  uint32_t partition = 0;
  auto operator<=>(const TopicPartition&) const = default;
};

// A partition, or the name of a group.
using Participant = std::variant<TopicPartition, std::string>;
// The value is the partition's last unsafe recovery when it first enlisted; 0: none.
using Participants = std::map<Participant, uint64_t>;

internal::v1::TransactionParticipant EncodeParticipant(const Participant& participant, uint64_t recovery);
// Nothing: the message is neither a partition nor a group.
std::optional<Participant> DecodeParticipant(const internal::v1::TransactionParticipant& message);

struct Transaction {
  TransactionId id() const { return TransactionId{row.transaction_id()}; }
  bool open() const { return row.state() == v1::TRANSACTION_STATE_ONGOING; }
  bool awaits_markers() const {
    return row.state() == v1::TRANSACTION_STATE_PREPARE_COMMIT || row.state() == v1::TRANSACTION_STATE_PREPARE_ABORT;
  }
  bool committed() const {
    return row.state() == v1::TRANSACTION_STATE_PREPARE_COMMIT || row.state() == v1::TRANSACTION_STATE_COMPLETE_COMMIT;
  }
  // It belongs to a Commit call, and not to a producer.
  bool single_call() const { return row.producer_id() == 0; }
  // The coordinator knows it only from a report. The report may be stale, so the abort says nothing about the real outcome.
  bool orphaned() const { return row.abort_reason() == v1::ABORT_REASON_ORPHANED; }
  // Requires that it is decided.
  TransactionMarker marker() const {
    return {.id = id(), .outcome = committed() ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted};
  }
  // An orphan's age counts from its abort. 0: not known.
  int64_t AgeMillis(int64_t wall_ms) const;

  TransactionRow row;  // without participants
  // After the decision: those that lack their marker.
  Participants participants = {};
};

TransactionRow EncodeTransaction(const Transaction& transaction);
Transaction DecodeTransaction(TransactionRow row);

// "TIMEOUT" for ABORT_REASON_TIMEOUT.
std::string AbortReasonName(v1::AbortReason reason);

// TRANSACTION_ENDED with the outcome of a decided transaction, and without one.
Status TransactionEnded(const Transaction& transaction);
Status TransactionEnded(TransactionId id);
// TRANSACTION_NOT_FOUND. One of the ids may be absent.
Status TransactionNotFound(std::string_view transactional_id, TransactionId id);

}  // namespace flotilla::transactions
