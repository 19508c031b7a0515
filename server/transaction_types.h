// The types of transactions that partitions, coordinators and the broker share.
#pragma once

#include <cstdint>

#include "storage/base/ids.h"

namespace flotilla {

// A TransactionId has its coordinator's partition of system/coordinators in the top 8 bits, and 56 random bits.
inline constexpr unsigned kTransactionIdRandomBits = 56;

// `coordinator` is below 128, so that the id is a positive int64.
constexpr TransactionId MakeTransactionId(uint32_t coordinator, uint64_t random) {
  const uint64_t low = random >> (64 - kTransactionIdRandomBits);
  return TransactionId{(uint64_t{coordinator} << kTransactionIdRandomBits) | (low == 0 ? 1 : low)};
}
// An id from a client may name a partition that does not exist.
constexpr uint32_t CoordinatorPartitionOf(TransactionId id) { return static_cast<uint32_t>(id.value() >> kTransactionIdRandomBits); }

// Stored: never reuse a number.
enum class TransactionOutcome : uint8_t { kCommitted = 1, kAborted = 2 };

// Ends a transaction in a partition or a group.
struct TransactionMarker {
  TransactionId id;
  TransactionOutcome outcome = TransactionOutcome::kAborted;
  bool operator==(const TransactionMarker&) const = default;
};

enum class IsolationLevel : uint8_t { kReadCommitted, kReadUncommitted };

}  // namespace flotilla
