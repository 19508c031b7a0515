#include "client/gateway/kafka/transactions/delayed_request_filter.h"

#include <algorithm>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {
namespace {

bool MayBeDelayed(TransactionStep step, const ProducerState& reached, const ProducerState& current) {
  const bool same_epoch = reached.producer_id == current.producer_id && reached.epoch == current.epoch;
  // It would fence the producer that its own retry has initialized. Only the epoch counts: the old producer may still run transactions.
  if (step == TransactionStep::kInit) return !same_epoch;
  const int64_t ended_count = current.transaction_count - (current.open ? 1 : 0);
  // It would begin a transaction that nobody ends.
  if (step == TransactionStep::kBegin) return reached != current && ended_count > 0;

  if (current.transaction_count <= 1 || (same_epoch && reached.transaction_id == current.transaction_id)) return false;
  // A delayed write of a committed transaction is a duplicate. A partition rejects it by its sequence, and a group never moves an offset
  // back in a transaction. But a partition that has forgotten the producer accepts sequence 0.
  if (step == TransactionStep::kWrite) return current.abort_count != (same_epoch ? reached.abort_count : 0);
  return true;
}

}  // namespace

Fingerprint FingerprintOf(std::string_view kind, std::string_view name, int32_t partition, int64_t number) {
  std::string text = std::to_string(partition) + " " + std::to_string(number) + " ";
  return std::hash<std::string>()(text.append(kind).append(" ").append(name));
}

bool DelayedRequestFilter::Admit(std::string_view transactional_id, TransactionStep step, const std::vector<Fingerprint>& items,
                                 const ProducerState& current) {
  Entry& entry = EntryOf(transactional_id);
  if (std::find_first_of(items.begin(), items.end(), entry.refused.begin(), entry.refused.end()) != items.end()) {
    entry.reached = entry.refused_in;
    entry.refused.clear();
  }
  if (!MayBeDelayed(step, entry.reached, current)) return true;
  if (entry.refused_in != current) entry.refused.clear();
  entry.refused_in = current;
  for (const Fingerprint item : items) {
    if (entry.refused.size() < kRefusedItemsMax) entry.refused.push_back(item);
  }
  return false;
}

void DelayedRequestFilter::Advance(std::string_view transactional_id, const ProducerState& state) {
  Entry& entry = EntryOf(transactional_id);
  entry.reached = state;
  entry.refused.clear();
}

// An eviction is safe: the connection then counts as new for that transactional id.
DelayedRequestFilter::Entry& DelayedRequestFilter::EntryOf(std::string_view transactional_id) {
  auto found = entries_.find(transactional_id);
  if (found == entries_.end()) {
    const auto used_earlier = [](const auto& a, const auto& b) { return a.second.last_use < b.second.last_use; };
    if (entries_.size() == kConnectionTransactionalIdsMax) entries_.erase(std::min_element(entries_.begin(), entries_.end(), used_earlier));
    found = entries_.try_emplace(std::string(transactional_id)).first;
  }
  found->second.last_use = ++uses_;
  return found->second;
}

}  // namespace flotilla::gateway::kafka
