// Adds what only the coordinators know to the open transactions of a description. Executor only.
#pragma once

#include <functional>
#include <vector>

#include "flotilla/v1/common.pb.h"
#include "server/broker/service/member_context.h"
#include "server/partition/transactions/transaction_index.h"

namespace flotilla::broker {

v1::OpenTransaction DescribeOpenTransaction(const partition::OpenTransaction& open);

// Calls GetTransaction as `caller`, once per id, and fills in the transactional id, the group and the user. Leaves them empty on an error,
// or after limits::kDescribeTimeout. Calls `done` once, at once if `open` is empty. The messages live until then.
void AddTransactionOwners(const MemberContext& member, const Caller& caller, const std::vector<v1::OpenTransaction*>& open,
                          std::function<void()> done);

}  // namespace flotilla::broker
