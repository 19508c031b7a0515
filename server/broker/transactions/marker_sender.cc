#include "server/broker/transactions/marker_sender.h"

#include <chrono>
#include <string>

#include "server/broker/transactions/participants.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr Duration kMarkerBackoff = std::chrono::milliseconds(200);

}  // namespace

void MarkerSender::Send(Coordinator& coordinator, const transactions::Transaction& transaction) {
  if (transaction.participants.empty()) return Acknowledge(coordinator, transaction.id(), std::nullopt);
  // A write may find that the leadership is lost, and drop the state that owns `transaction`.
  const TransactionMarker marker = transaction.marker();
  const uint64_t generation = coordinator.generation();
  for (const auto& [participant, recovery] : transactions::Participants(transaction.participants)) {
    Attempt({.coordinator = &coordinator, .generation = generation, .participant = participant, .marker = marker});
  }
}

void MarkerSender::SendOnce(const transactions::Participant& participant, const TransactionMarker& marker) {
  Write(participant, marker, [](const Status&) {});
}

void MarkerSender::Write(const transactions::Participant& participant, const TransactionMarker& marker,
                         std::function<void(const Status&)> done) {
  if (const auto* partition = std::get_if<transactions::TopicPartition>(&participant)) {
    return partitions_.Write({.topic = partition->topic, .partition = partition->partition}, marker, std::move(done));
  }
  groups_.WriteMarker(std::get<std::string>(participant), marker, std::move(done));
}

void MarkerSender::Attempt(const Delivery& delivery) {
  if (!delivery.obsolete()) Write(delivery.participant, delivery.marker, std::bind_front(&MarkerSender::OnWritten, this, delivery));
}

void MarkerSender::OnWritten(const Delivery& delivery, const Status& status) {
  if (delivery.obsolete()) return;
  if (status.ok()) return Acknowledge(*delivery.coordinator, delivery.marker.id, delivery.participant);
  const Refusal refusal = RefusalOf(status);
  if (refusal != Refusal::kTopicNotFound && refusal != Refusal::kPartitionNotFound) return RetryLater(delivery);
  member_.board.SyncMetadata(std::bind_front(&MarkerSender::OnMetadataSynced, this, delivery));
}

// A partition that an up-to-date image lacks is purged, and needs no marker.
void MarkerSender::OnMetadataSynced(const Delivery& delivery, const Status& synced) {
  if (delivery.obsolete()) return;
  const auto* partition = std::get_if<transactions::TopicPartition>(&delivery.participant);
  const bool purged = synced.ok() && partition != nullptr && FindParticipant(member_.image(), *partition) == nullptr;
  purged ? Acknowledge(*delivery.coordinator, delivery.marker.id, delivery.participant) : RetryLater(delivery);
}

void MarkerSender::RetryLater(const Delivery& delivery) {
  retries_.push_back({.at = member_.time.In(kMarkerBackoff), .delivery = delivery});
}

void MarkerSender::Acknowledge(Coordinator& coordinator, TransactionId id, const std::optional<transactions::Participant>& participant) {
  transactions::TransactionStore& store = coordinator.transactions().store();
  if (!store.Acknowledge(id, participant)) return;
  if (store.changed()) coordinator.WriteSoon();
  on_complete_(id);
}

void MarkerSender::Tick() {
  while (!retries_.empty() && retries_.front().at <= member_.time.now()) {
    const Delivery delivery = std::move(retries_.front().delivery);
    retries_.pop_front();
    Attempt(delivery);
  }
}

}  // namespace flotilla::broker
