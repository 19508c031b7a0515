// The metadata rules of the topic setting `transactions`. It cannot be turned off, because the log keeps its aborted records and offset
// gaps.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/metadata/image.h"
#include "storage/base/status.h"

namespace flotilla::metadata {

inline constexpr std::string_view kTransactionsSetting = "transactions";

bool AcceptsTransactions(const Topic& topic);
// TRANSACTIONS_DISABLED, with the command that enables them.
Status CheckAcceptsTransactions(const Topic& topic);

// INVALID_ARGUMENT: the change turns transactions off, or turns them on in a system topic.
Status CheckTransactionsChange(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset, const Topic& topic);
// Warnings about a change that turns transactions on. Empty for other changes.
std::vector<std::string> TransactionsConsequences(const std::map<std::string, std::string>& set, const Topic& topic);

}  // namespace flotilla::metadata
