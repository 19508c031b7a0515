#include "client/cli/transaction_text.h"

#include <algorithm>
#include <vector>

#include "client/cli/group_text.h"
#include "client/text/text.h"

namespace flotilla::cli {

std::string TransactionAndOwnerText(const v1::OpenTransaction& open) {
  std::vector<std::string> owners;
  if (!open.transactional_id().empty()) owners.push_back("transactional id " + NameText(open.transactional_id()));
  if (!open.group().empty()) owners.push_back("group " + NameText(open.group()));
  if (!open.user().empty()) owners.push_back("user " + NameText(open.user()));
  return "transaction " + std::to_string(open.transaction_id()) + (owners.empty() ? "" : " (" + JoinText(owners, ", ") + ")");
}

std::string HeldBackText(const v1::OpenTransaction& open, int64_t now_ms) {
  return "last stable offset " + std::to_string(open.first_offset()) + ", held back by " + TransactionAndOwnerText(open) + " for " +
         SpanText(std::max<int64_t>(0, now_ms - open.start_time_ms()));
}

}  // namespace flotilla::cli
