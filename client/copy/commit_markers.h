// A commit is acknowledged before its transaction markers are written. Until a group has its marker, the transaction's offsets are
// pending there, although its records may be stable already. A backup and a promotion wait for the markers before they read offsets.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/copy/transfer.h"

namespace flotilla::copy {

// The ids of the committed transactions that lack markers, in any topic or group.
using CommittingTransactions = std::function<Result<std::vector<int64_t>>()>;

// Waits for the transactions that `list` returns first, and not for later ones. An error of `pause` ends the wait.
// OPEN_TRANSACTIONS: one still lacks markers after `timeout`.
Error AwaitCommitMarkers(const CommittingTransactions& list, const Clock& clock, Duration timeout,
                         const std::function<Error(Duration)>& pause);

}  // namespace flotilla::copy
