// The limits of sessions, locks, keys and watches. A coordinator keeps everything in memory, and a new leader reads all of it before it
// answers: that is what keeps them small.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/base/limits.h"

namespace flotilla::locks::limits {

using flotilla::limits::kKiB;
using flotilla::limits::kMiB;

// --- Of a request
inline constexpr size_t kPathBytesMax = 512;
inline constexpr size_t kValueBytesMax = 64 * kKiB;
inline constexpr size_t kLeaderValueBytesMax = 1 * kKiB;
inline constexpr size_t kOwnerBytesMax = 256;
// Sessions, claims and request ids.
inline constexpr size_t kIdBytesMax = 64;
inline constexpr size_t kTransactionKeysMax = 64;
inline constexpr size_t kTransactionBytesMax = 512 * kKiB;
inline constexpr int32_t kPermitsMax = 1'000;
inline constexpr int32_t kPageSizeMax = 1'000;
inline constexpr size_t kPageBytes = 1 * kMiB;
// The shortest TTL outlasts an election and a renewal at another node.
inline constexpr int32_t kTtlMsMin = 5'000;
inline constexpr int32_t kTtlMsDefault = 10'000;
inline constexpr int32_t kTtlMsMax = 60'000;
inline constexpr int32_t kHeartbeatMsMin = 1'000;
inline constexpr int32_t kHeartbeatMsMax = 10'000;

// --- Of a session: its end is one record of the log, and one message of a watch.
inline constexpr size_t kSessionKeysMax = 1'000;
inline constexpr size_t kSessionClaimsMax = 1'000;

// --- Of a lock: holders and waiters are described in one answer.
inline constexpr size_t kLockClaimsMax = 2'000;
// A waiter that nobody asks for loses its place after so long.
inline constexpr int64_t kWaiterTimeoutMs = 10'000;

// --- Of a coordinator, for all roots that it keeps
inline constexpr size_t kKeysMax = 100'000;
// Paths and values.
inline constexpr size_t kKeyBytesMax = 32 * kMiB;
inline constexpr size_t kSessionsMax = 10'000;
inline constexpr size_t kClaimsMax = 20'000;
inline constexpr size_t kReceiptsMax = 20'000;
// Decided and not yet handed to the log; further writes are refused with OVERLOADED.
inline constexpr size_t kUnwrittenBytesMax = 16 * kMiB;
// How far back a watch can begin: the log keeps at least so much.
inline constexpr size_t kHistoryBytes = 16 * kMiB;
inline constexpr uint64_t kHistoryRecords = 50'000;

// --- Of a node
inline constexpr size_t kWatchesMax = 10'000;

// --- Of a partition: the locks whose highest token it remembers.
inline constexpr size_t kFencesMax = 1'024;

static_assert(kPathBytesMax + kValueBytesMax < kTransactionBytesMax, "every Put is a transaction");
static_assert(kPermitsMax < kLockClaimsMax, "a full semaphore has room for waiters");
static_assert(kPageBytes + kTransactionBytesMax + kSessionKeysMax * kPathBytesMax < 4 * kMiB, "a stub receives every message of a watch");
static_assert(kLockClaimsMax * (kOwnerBytesMax + 64) < 4 * kMiB, "a stub receives the description of every lock");

}  // namespace flotilla::locks::limits

namespace flotilla::locks {

// What the log keeps beyond twice the rows.
struct Slack {
  size_t bytes = limits::kHistoryBytes;
  uint64_t records = limits::kHistoryRecords;  // with those of consumer groups between them
};

}  // namespace flotilla::locks
