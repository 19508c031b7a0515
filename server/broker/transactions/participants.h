// The participants of a transaction as the metadata shows them. Pure.
#pragma once

#include <cstdint>

#include "server/coordinator/transactions/transaction.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// Also finds a partition of a deleted topic that can be undeleted. Null: the image lacks it.
const metadata::Partition* FindParticipant(const metadata::Image& image, const transactions::TopicPartition& partition);
// Identifies the last unsafe recovery of a partition. 0: there was none, or the participant is a group.
uint64_t LastRecoveryOf(const metadata::Image& image, const transactions::Participant& participant);
// Whether a partition went through an unsafe recovery after it enlisted, and so may have lost records of the transaction.
bool HasRecoveredParticipant(const metadata::Image& image, const transactions::Transaction& transaction);

}  // namespace flotilla::broker
