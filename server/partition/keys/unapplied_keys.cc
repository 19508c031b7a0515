#include "server/partition/keys/unapplied_keys.h"

#include <algorithm>

namespace flotilla::partition {
namespace {

bool IsTransactional(const CompactedBatch& batch) {
  return !batch.runs.empty() && batch.runs.front().header.transaction != TransactionId{};
}

}  // namespace

bool UnappliedKeys::Read(const Context& context) {
  const GroupHandle& handle = context.handle;
  const LogIndex applied = context.machine.applied();
  if (handle.term() != term_ || read_ <= applied) {
    term_ = handle.term();
    read_ = applied;
    keys_.clear();
  }
  // Under steady load the log is never fully applied, so applied keys are pruned here.
  if (keys_.size() >= prune_at_) {
    std::erase_if(keys_, [applied](const auto& row) { return row.second.index <= applied; });
    prune_at_ = std::max(kPruneKeysMin, 2 * keys_.size());
  }
  const LogIndex end = handle.end().last.index;
  while (read_ < end) {
    auto entries = handle.TailEntries(read_ + 1, end + 1, limits::kMiB);
    if (!entries) entries = context.around.log.ReadCached(context.around.group, read_ + 1, end + 1, {});
    if (!entries || entries->empty()) return false;
    for (const storage::Entry& entry : *entries) {
      // Compacted records change nothing about which one is the newest.
      const Result<CompactedBatch> batch = entry.header.has_records() ? OpenEntry(entry) : Result<CompactedBatch>(CompactedBatch());
      if (!batch.ok() || IsTransactional(*batch)) return false;
      ForEachKeyOf(*batch, [&](const RecordView& record, Offset offset) {
        keys_[std::string(*record.key)] = {.index = entry.index(), .offset = offset, .deleted = !record.has_value};
      });
      read_ = entry.index();
    }
  }
  return true;
}

const KeyPosition* UnappliedKeys::Find(std::string_view key) const {
  if (keys_.empty()) return nullptr;
  const auto found = keys_.find(std::string(key));
  return found == keys_.end() ? nullptr : &found->second;
}

}  // namespace flotilla::partition
