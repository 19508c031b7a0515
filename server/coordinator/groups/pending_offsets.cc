#include "server/coordinator/groups/pending_offsets.h"

#include <algorithm>

#include "server/coordinator/groups/limits.h"

namespace flotilla::groups {
namespace {

void MergeForward(const PendingOffsets::Offsets& added, PendingOffsets::Offsets* offsets) {
  for (const auto& [partition, offset] : added) {
    PendingOffset& pending = (*offsets)[partition];
    if (pending.next <= offset.next) pending = offset;
  }
}

size_t PendingRowBytes(const PendingOffsets::Offsets& offsets) {
  size_t bytes = limits::kPendingTransactionRowBytesMax;
  for (const auto& [partition, offset] : offsets) bytes += limits::kPendingOffsetRowBytesMax + offset.metadata.size();
  return bytes;
}

}  // namespace

void PendingOffsets::Add(TransactionId id, const Offsets& offsets, int64_t wall_ms) {
  Transaction& transaction = transactions_.try_emplace(id, Transaction{.start_time_ms = wall_ms}).first->second;
  MergeForward(offsets, &transaction.offsets);
  changed_.insert(id);
}

size_t PendingOffsets::BytesWith(TransactionId id, const Offsets& offsets) const {
  size_t bytes = 0;
  Offsets merged;
  for (const auto& [other, transaction] : transactions_) {
    if (other == id) {
      merged = transaction.offsets;
    } else {
      bytes += PendingRowBytes(transaction.offsets);
    }
  }
  MergeForward(offsets, &merged);
  return bytes + PendingRowBytes(merged);
}

PendingOffsets::Offsets PendingOffsets::Close(TransactionId id) {
  changed_.insert(id);
  auto node = transactions_.extract(id);
  return node.empty() ? Offsets() : std::move(node.mapped().offsets);
}

void PendingOffsets::Drop(const PartitionId& partition) {
  for (auto& [id, transaction] : transactions_) {
    if (transaction.offsets.erase(partition) != 0) changed_.insert(id);
  }
}

bool PendingOffsets::Contains(const PartitionId& partition) const {
  return std::any_of(transactions_.begin(), transactions_.end(),
                     [&partition](const auto& entry) { return entry.second.offsets.contains(partition); });
}

std::map<PartitionId, PendingOffsets::Largest> PendingOffsets::ByPartition() const {
  std::map<PartitionId, Largest> largest;
  for (const auto& [id, transaction] : transactions_) {
    for (const auto& [partition, offset] : transaction.offsets) {
      Largest& known = largest[partition];
      if (known.next <= offset.next) known = {.next = offset.next, .transaction = id};
    }
  }
  return largest;
}

std::set<TransactionId> PendingOffsets::TakeChanged(bool everything) {
  std::set<TransactionId> changed = std::exchange(changed_, {});
  if (!everything) return changed;
  std::set<TransactionId> open;
  for (const auto& [id, transaction] : transactions_) open.insert(id);
  return open;
}

}  // namespace flotilla::groups
