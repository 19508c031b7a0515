#include "server/partition/transactions/pending_transactions.h"

namespace flotilla::partition {

bool PendingTransactions::IsOpen(const TransactionIndex& applied, TransactionId id) const {
  const auto proposed = last_.find(id);
  return proposed == last_.end() ? applied.IsOpen(id) : proposed->second.open;
}

size_t PendingTransactions::OpenCount(const TransactionIndex& applied) const {
  size_t count = applied.open_count();
  for (const auto& [id, proposed] : last_) {
    if (proposed.open == applied.IsOpen(id)) continue;
    count = proposed.open ? count + 1 : count - 1;
  }
  return count;
}

void PendingTransactions::AppliedTo(LogIndex index) {
  std::erase_if(last_, [index](const auto& row) { return row.second.index <= index; });
}

}  // namespace flotilla::partition
