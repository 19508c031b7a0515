// The transaction coordinators as partitions and groups see them. server/broker/transactions implements this. Executor only.
#pragma once

#include <functional>
#include <string>
#include <variant>

#include "server/metadata/image.h"
#include "server/transaction_types.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// A partition, or the name of a group.
using Participant = std::variant<metadata::PartitionKey, std::string>;

// Calls for the same coordinator are combined into one request.
class TransactionCoordinators {
 public:
  virtual ~TransactionCoordinators() = default;

  // Adds the participant to the open transaction. Calls `done` once, in a later task, within limits::kPeerCallTimeout. OK: the enlistment
  // is durable, so a marker will follow. TRANSACTION_ENDED, LIMIT_EXCEEDED. NO_LEADER: the coordinator did not respond; retry the write.
  //
  // The caller must discard an OK if the transaction's marker has arrived, or its own term has changed, since this call. Otherwise the
  // write would reopen a transaction that has ended.
  virtual void Enlist(TransactionId id, const Participant& participant, std::function<void(const Status&)> done) = 0;
  // Reports a transaction that stays open, every limits::kOpenTransactionReportInterval. A report may be lost.
  virtual void ReportOpen(TransactionId id, const Participant& participant) = 0;
};

}  // namespace flotilla::broker
