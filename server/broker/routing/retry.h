// The rule for when a failed request may be sent again. Every path to a leader uses it: calls, reads and appends.
#pragma once

#include <cstdint>

#include "storage/base/status.h"

namespace flotilla::broker {

// What happens if a request is applied twice.
enum class Idempotence : uint8_t {
  kNone,        // it takes effect twice
  kIdempotent,  // it takes effect once: it has a request_id or a producer id, or it is harmless to repeat
  kReadOnly,    // nothing; any leader of the partition gives the same response
};

// Whether another attempt may succeed and can do no harm.
//   No leader took the request (NO_LEADER, NOT_LEADER, TRANSFERRING, SHUTTING_DOWN, GROUP_NOT_FOUND): always.
//   OUTCOME_UNKNOWN: unless kNone.
//   The replica that had the request stopped (CANCELLED, STORAGE_FAILED, REPLICA_FAULTED): only kReadOnly.
bool MayRetry(const Status& status, Idempotence idempotence);

// Whether a call of the CallBoard ended without a response from a leader. The request may have been applied.
bool IsUnanswered(const Status& status);

}  // namespace flotilla::broker
