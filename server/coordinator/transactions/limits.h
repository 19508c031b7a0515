// Limits of transactions, each with its reason.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace flotilla::transactions::limits {

// As a group's name. Flink appends a subtask and a checkpoint to the user's prefix.
inline constexpr size_t kTransactionalIdBytesMax = 255;
// Kafka's producer epoch has 16 bits, and its largest value is reserved. The next epoch comes with a new producer id.
inline constexpr uint32_t kProducerEpochMax = 32'766;
// Of one coordinator. Flink uses a new one for each checkpoint. The longest idle one expires first, but never one with an open transaction.
inline constexpr size_t kTransactionalIdsMax = 100'000;
// As Kafka's transactional.id.expiration.ms.
inline constexpr std::chrono::milliseconds kTransactionalIdExpiry = std::chrono::hours(7 * 24);
// Outcomes of complete transactions that one coordinator remembers: a few MB.
inline constexpr size_t kOutcomesMax = 10'000;
// Decided transactions of one coordinator that lack a marker. They accumulate only while a participant is unavailable.
inline constexpr size_t kAwaitingMarkersMax = 100'000;

// Partitions and groups of one transaction. Its row holds them all, and must fit into one record.
inline constexpr size_t kParticipantsMax = 10'000;
// The writes of one Commit, and their items in all: as one produce request.
inline constexpr size_t kCommitItemsMax = 1000;

// As Kafka's transaction.timeout.ms. It also bounds a Commit. The cluster setting transaction_timeout_ms_max has the maximum.
inline constexpr std::chrono::milliseconds kTimeoutDefault{60'000};
// The clock is written at this interval while a transaction is open. A failover extends a timeout by at most this much.
inline constexpr std::chrono::milliseconds kClockWriteInterval{1000};
// The same while there are only idle transactional ids, so that restarts do not postpone their expiry for ever.
inline constexpr std::chrono::milliseconds kIdleClockWriteInterval = std::chrono::minutes(10);
// A longer step of the clock means that the process was paused. No producer could end its transaction meanwhile.
inline constexpr std::chrono::milliseconds kClockStepMax{500};
// Timeouts and expiries of one tick, and completions of one record. This bounds the length of a task and the size of a record.
inline constexpr size_t kStepRowsMax = 1000;

}  // namespace flotilla::transactions::limits
