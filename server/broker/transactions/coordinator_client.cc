#include "server/broker/transactions/coordinator_client.h"

#include <string>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/routing/retry.h"
#include "server/coordinator/transactions/transaction.h"
#include "server/errors/error_codec.h"

namespace flotilla::broker {
namespace {

constexpr int kParticipationsPerRequestMax = 1000;

internal::v1::TransactionParticipation ParticipationOf(TransactionId id, const Participant& participant) {
  const auto* key = std::get_if<metadata::PartitionKey>(&participant);
  const transactions::Participant converted =
      key == nullptr ? transactions::Participant(std::get<std::string>(participant))
                     : transactions::Participant(transactions::TopicPartition{.topic = key->topic, .partition = key->partition});
  internal::v1::TransactionParticipation participation;
  participation.set_transaction_id(id.value());
  *participation.mutable_participant() = transactions::EncodeParticipant(converted, 0);
  return participation;
}

// The write has not been appended, so the client may always retry it.
Status EnlistmentFailed(const Status& why) {
  if (!IsUnanswered(why) && !MayRetry(why, Idempotence::kReadOnly)) return why;
  return Status(Reason::kNoLeader, "the transaction coordinator did not respond; retry shortly: " + std::string(why.message()));
}

void CompleteEnlistments(const std::vector<std::function<void(const Status&)>>& callbacks, const Result<std::string>& bytes) {
  Result<internal::v1::EnlistResponse> response = Decoded<internal::v1::EnlistResponse>(bytes);
  if (response.ok() && static_cast<size_t>(response->results_size()) != callbacks.size()) {
    response = Status(Reason::kOutcomeUnknown, "its response has the wrong number of results");
  }
  for (size_t i = 0; i < callbacks.size(); ++i) {
    if (!response.ok()) {
      callbacks[i](EnlistmentFailed(response.status()));
      continue;
    }
    const internal::v1::EnlistResult& result = response->results(static_cast<int>(i));
    callbacks[i](result.has_error() ? ToStatus(result.error()) : Status());
  }
}

}  // namespace

void TransactionCoordinatorClient::Enlist(TransactionId id, const Participant& participant, std::function<void(const Status&)> done) {
  if (CoordinatorPartitionOf(id) >= metadata::kCoordinatorPartitions) {
    return executor_.Post([id, refuse = std::move(done)] { refuse(transactions::TransactionEnded(id)); });
  }
  std::vector<Enlistments>& batches = enlistments_[CoordinatorPartitionOf(id)];
  if (batches.empty() || batches.back().request.participations_size() == kParticipationsPerRequestMax) batches.emplace_back();
  *batches.back().request.add_participations() = ParticipationOf(id, participant);
  batches.back().done.push_back(std::move(done));
  SendSoon();
}

void TransactionCoordinatorClient::ReportOpen(TransactionId id, const Participant& participant) {
  auto& batches = reports_[CoordinatorPartitionOf(id)];
  if (batches.empty() || batches.back().participations_size() == kParticipationsPerRequestMax) batches.emplace_back();
  *batches.back().add_participations() = ParticipationOf(id, participant);
  SendSoon();
}

void TransactionCoordinatorClient::SendSoon() {
  if (!std::exchange(send_posted_, true)) executor_.Post([this] { Send(); });
}

void TransactionCoordinatorClient::Send() {
  send_posted_ = false;
  for (auto& [partition, batches] : std::exchange(enlistments_, {})) {
    for (Enlistments& batch : batches) {
      router_.SendWithin(limits::kPeerCallTimeout, ShareRequest(batch.request),
                         std::bind_front(CompleteEnlistments, std::move(batch.done)));
    }
  }
  for (const auto& [partition, batches] : std::exchange(reports_, {})) {
    for (const internal::v1::ReportOpenTransactionsRequest& report : batches) {
      router_.SendWithin(limits::kOpenTransactionReportInterval, ShareRequest(report), [](const Result<std::string>&) {});
    }
  }
}

}  // namespace flotilla::broker
