// The limits of sessions, locks, keys and watches. They are small because a coordinator keeps everything in memory, and a new leader loads
// all of it before it answers.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/coordinator/runtime/live_rows.h"
#include "storage/base/limits.h"

namespace flotilla::locks::limits {

using flotilla::limits::kKiB;
using flotilla::limits::kMiB;

// --- Per request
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

// --- Per session: its end must fit into one log record and one watch message.
inline constexpr size_t kSessionKeysMax = 1'000;
inline constexpr size_t kSessionClaimsMax = 1'000;

// --- Per lock: its holders and waiters must fit into one response.
inline constexpr size_t kLockClaimsMax = 2'000;
// A waiter loses its queue position when no call has asked for the lock for this long.
inline constexpr int64_t kWaiterTimeoutMs = 10'000;

// --- Per coordinator, for all its roots together
inline constexpr size_t kKeysMax = 100'000;
// Paths and values.
inline constexpr size_t kKeyBytesMax = 32 * kMiB;
inline constexpr size_t kSessionsMax = 10'000;
inline constexpr size_t kClaimsMax = 20'000;
inline constexpr size_t kReceiptsMax = 20'000;
// Decided and not yet taken for a write. Further writes are refused with OVERLOADED.
inline constexpr size_t kUnwrittenBytesMax = 16 * kMiB;
// How far back a watch can start: the log keeps this much beyond twice the live rows. The records of other kinds count, but not their
// bytes.
inline constexpr coordinator::Slack kLogSlack{.bytes = 16 * kMiB, .records = 50'000};

// --- Per node
inline constexpr size_t kWatchesMax = 10'000;

// --- Per partition: the locks whose highest fencing token it remembers.
inline constexpr size_t kFencesMax = 1'024;

static_assert(kPathBytesMax + kValueBytesMax < kTransactionBytesMax, "every Put is a transaction");
static_assert(kPermitsMax < kLockClaimsMax, "a full semaphore has room for waiters");
static_assert(kPageBytes + kTransactionBytesMax + kSessionKeysMax * kPathBytesMax < 4 * kMiB, "a stub receives every message of a watch");
static_assert(kLockClaimsMax * (kOwnerBytesMax + 64) < 4 * kMiB, "a stub receives the description of every lock");

}  // namespace flotilla::locks::limits
