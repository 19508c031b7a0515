// Converts transactions to the messages that clients see, and selects the pages of ListTransactions. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "flotilla/v1/transaction.pb.h"
#include "server/coordinator/transactions/transaction_table.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// Who asks which coordinator, and when.
struct TransactionAudience {
  const metadata::Image& image;
  std::string principal;
  NodeId coordinator;
  int64_t wall_ms = 0;
  bool with_participants = false;
};

// Whether the transaction is the principal's own, or the principal may describe its transactional id, its group or the cluster.
bool IsTransactionVisible(const transactions::Transaction& transaction, const TransactionAudience& audience);
// `clock_ms`: the coordinator's clock.
v1::TransactionDescription DescribeTransaction(const transactions::Transaction& transaction, int64_t clock_ms,
                                               const TransactionAudience& audience);

// INVALID_ARGUMENT: the page size or the page token is not valid.
Status CheckTransactionPage(const v1::ListTransactionsRequest& request);
// Returns one coordinator's page. The request is validated, and names its topic by id.
Result<v1::ListTransactionsResponse> ListTransactionsOf(const transactions::TransactionTable& table,
                                                        const v1::ListTransactionsRequest& request, const TransactionAudience& audience);
// Returns the client's page, given the pages of all coordinators for the same request.
Result<v1::ListTransactionsResponse> MergeTransactionPages(std::vector<v1::ListTransactionsResponse> pages,
                                                           const v1::ListTransactionsRequest& request);

}  // namespace flotilla::broker
