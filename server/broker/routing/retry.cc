#include "server/broker/routing/retry.h"

#include "server/errors/refusal.h"
#include "server/partition/produce.h"

namespace flotilla::broker {

bool MayRetry(const Status& status, Idempotence idempotence) {
  if (RefusalOf(status) != Refusal::kNone) return false;
  switch (status.reason()) {
    case Reason::kOutcomeUnknown: return idempotence != Idempotence::kNone;
    case Reason::kCancelled:
    case Reason::kStorageFailed:
    case Reason::kReplicaFaulted: return idempotence == Idempotence::kReadOnly;
    default: return partition::IsWithoutLeader(status);
  }
}

bool IsUnanswered(const Status& status) {
  return RefusalOf(status) == Refusal::kDeadlineExceeded || status.reason() == Reason::kOutcomeUnknown ||
         status.reason() == Reason::kNoLeader;
}

}  // namespace flotilla::broker
