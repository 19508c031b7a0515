#include "server/broker/transactions/participants.h"

#include <algorithm>

namespace flotilla::broker {

const metadata::Partition* FindParticipant(const metadata::Image& image, const transactions::TopicPartition& partition) {
  const metadata::Topic* topic = image.FindTopic(partition.topic);
  return topic == nullptr || partition.partition >= topic->partitions.size() ? nullptr : topic->partitions[partition.partition].get();
}

uint64_t LastRecoveryOf(const metadata::Image& image, const transactions::Participant& participant) {
  const auto* key = std::get_if<transactions::TopicPartition>(&participant);
  const metadata::Partition* partition = key == nullptr ? nullptr : FindParticipant(image, *key);
  const auto* survival = partition == nullptr ? nullptr : image.survivals.Find(partition->group);
  return survival == nullptr ? 0 : (*survival)->next_life.incarnation;
}

// Incarnations only grow. A lower one means that this image is older than the enlistment, or that the topic is purged.
bool HasRecoveredParticipant(const metadata::Image& image, const transactions::Transaction& transaction) {
  return std::ranges::any_of(transaction.participants,
                             [&image](const auto& enlisted) { return LastRecoveryOf(image, enlisted.first) > enlisted.second; });
}

}  // namespace flotilla::broker
