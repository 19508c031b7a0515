// Validates the requests of TransactionService on the node that the client called. INVALID_ARGUMENT, LIMIT_EXCEEDED. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "flotilla/internal/v1/raw.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/coordinator/queues/receipt.h"
#include "server/transaction_types.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// CommitWriter validates the writes themselves.
Status CheckCommitRequest(const internal::v1::RawCommitRequest& request);
Status CheckInitRequest(const v1::InitTransactionsRequest& request);
Status CheckBeginRequest(const v1::BeginRequest& request);
Status CheckEndRequest(const v1::EndRequest& request);
// These two also give TRANSACTION_NOT_FOUND for an id that no coordinator can have.
Status CheckGetRequest(const v1::GetTransactionRequest& request);
Status CheckAbortRequest(const v1::AbortTransactionRequest& request);
Status CheckListRequest(const v1::ListTransactionsRequest& request);

// Returns the receipts of a Commit with `queue`, sorted. They are of different jobs.
Result<std::vector<queues::Receipt>> ReceiptsOf(const internal::v1::RawCommitRequest& request);
// Returns the transaction timeout of a validated request. LIMIT_EXCEEDED: it is above `timeout_ms_max`.
Result<int32_t> TransactionTimeoutOf(const v1::InitTransactionsRequest& request, int64_t timeout_ms_max);

template <typename Request>
TransactionId RequestedTransaction(const Request& request) {
  return TransactionId{static_cast<uint64_t>(request.transaction_id())};
}

}  // namespace flotilla::broker
