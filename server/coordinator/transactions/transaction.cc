#include "server/coordinator/transactions/transaction.h"

#include <algorithm>
#include <utility>

#include "server/errors/refusal.h"

namespace flotilla::transactions {

internal::v1::TransactionParticipant EncodeParticipant(const Participant& participant, uint64_t recovery) {
  internal::v1::TransactionParticipant message;
  message.set_recovery(recovery);
  if (const auto* partition = std::get_if<TopicPartition>(&participant)) {
    message.mutable_partition()->set_topic_id(std::string(partition->topic.bytes()));
    message.mutable_partition()->set_partition(partition->partition);
  } else {
    message.set_group(std::get<std::string>(participant));
  }
  return message;
}

std::optional<Participant> DecodeParticipant(const internal::v1::TransactionParticipant& message) {
  if (!message.group().empty()) return Participant(message.group());
  const std::optional<Uuid> topic = Uuid::FromBytes(message.partition().topic_id());
  if (!topic) return std::nullopt;
  return Participant(TopicPartition{.topic = *topic, .partition = message.partition().partition()});
}

int64_t Transaction::AgeMillis(int64_t wall_ms) const {
  const int64_t since_ms = row.start_time_ms() != 0 ? row.start_time_ms() : row.end_time_ms();
  return since_ms == 0 ? 0 : std::max<int64_t>(0, wall_ms - since_ms);
}

TransactionRow EncodeTransaction(const Transaction& transaction) {
  TransactionRow row = transaction.row;
  for (const auto& [participant, recovery] : transaction.participants) *row.add_participants() = EncodeParticipant(participant, recovery);
  return row;
}

Transaction DecodeTransaction(TransactionRow row) {
  google::protobuf::RepeatedPtrField<internal::v1::TransactionParticipant> messages;
  messages.Swap(row.mutable_participants());  // clearing them would keep their memory
  Transaction transaction{.row = std::move(row)};
  for (const internal::v1::TransactionParticipant& message : messages) {
    if (const std::optional<Participant> participant = DecodeParticipant(message)) {
      transaction.participants.emplace(*participant, message.recovery());
    }
  }
  return transaction;
}

std::string AbortReasonName(v1::AbortReason reason) {
  constexpr std::string_view kPrefix = "ABORT_REASON_";
  return v1::AbortReason_Name(v1::AbortReason_IsValid(reason) ? reason : v1::ABORT_REASON_UNSPECIFIED).substr(kPrefix.size());
}

Status TransactionEnded(const Transaction& transaction) {
  if (transaction.orphaned()) return TransactionEnded(transaction.id());
  const std::string reason = AbortReasonName(transaction.row.abort_reason());
  const std::string outcome = transaction.committed() ? "committed" : "aborted";
  const std::string text = "transaction " + std::to_string(transaction.id().value()) + " is already " + outcome;
  const Status ended = Refuse(Refusal::kTransactionEnded, transaction.committed() ? text : text + " (" + reason + "); begin a new one")
                           .With("transaction_id", transaction.id().value())
                           .With("outcome", outcome);
  return transaction.committed() ? ended : ended.With("abort_reason", reason);
}

Status TransactionEnded(TransactionId id) {
  return Refuse(Refusal::kTransactionEnded, "transaction " + std::to_string(id.value()) + " is not open; use the id that Begin returned")
      .With("transaction_id", id.value());
}

Status TransactionNotFound(std::string_view transactional_id, TransactionId id) {
  const std::string advice = ", or the caller has no permission to describe it; `flotilla transaction list --all` lists the known ones";
  const std::string name = "transactional id " + Quoted(transactional_id);
  if (id == TransactionId{}) {
    return Refuse(Refusal::kTransactionNotFound, name + " is not known or has no transaction" + advice)
        .With("transactional_id", std::string(transactional_id));
  }
  return Refuse(Refusal::kTransactionNotFound,
                "transaction " + std::to_string(id.value()) + (transactional_id.empty() ? "" : " of " + name) + " is not known" + advice)
      .With("transaction_id", id.value());
}

}  // namespace flotilla::transactions
