// The rule that a requested trim must not pass the last stable offset. Pure.
#pragma once

#include <optional>
#include <string>

#include "server/partition/transactions/transaction_index.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// NOT_CAUGHT_UP (transaction_id, last_stable_offset, lag): an open transaction has a record before `log_start`.
//
// The last stable offset never decreases, so a trim that passes this check is applied in full.
inline Status CheckTrimIsStable(Offset log_start, const TransactionIndex& transactions) {
  const std::optional<OpenTransaction> open = transactions.OldestOpen();
  if (!open || log_start <= open->first_offset) return {};
  const std::string id = std::to_string(open->id.value());
  return Status(Reason::kNotCaughtUp,
                "nothing was trimmed, because transaction " + id + " is open from offset " + std::to_string(open->first_offset.value()) +
                    "; retry when it has ended, trim up to that offset, or abort it with: " + "flotilla transaction abort --id " + id)
      .With("transaction_id", open->id.value())
      .With("last_stable_offset", open->first_offset.value())
      .With("lag", log_start - open->first_offset);
}

}  // namespace flotilla::partition
