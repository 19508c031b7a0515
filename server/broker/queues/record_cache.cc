#include "server/broker/queues/record_cache.h"

#include <chrono>
#include <iterator>

namespace flotilla::broker {
namespace {

constexpr Duration kUnusedRangeKept = std::chrono::seconds(10);

}  // namespace

RecordCache::Range RecordCache::Find(const SourceLog& log, Offset offset) {
  const auto found = index_.upper_bound({log, offset});
  if (found == index_.end() || found->first.first != log || found->second->range->first > offset) return nullptr;
  found->second->used_at = time_.now();
  entries_.splice(entries_.end(), entries_, found->second);
  return found->second->range;
}

void RecordCache::Insert(const SourceLog& log, Range range) {
  const Range last = Find(log, range->end - 1);
  if (last != nullptr && last->first <= range->first) return;
  const Key key{log, range->end};
  const auto after = index_.upper_bound(key);
  while (after != index_.begin()) {
    const auto before = std::prev(after);
    if (before->first.first != log || before->second->range->first < range->first) break;
    Evict(before);
  }
  bytes_ += range->memory_bytes;
  index_.emplace(key, entries_.insert(entries_.end(), {.key = key, .range = std::move(range), .used_at = time_.now()}));
  while (bytes_ > bytes_max_ && entries_.size() > 1) Evict(index_.find(entries_.front().key));
}

void RecordCache::Evict(Index::iterator entry) {
  bytes_ -= entry->second->range->memory_bytes;
  entries_.erase(entry->second);
  index_.erase(entry);
}

void RecordCache::Tick() {
  while (!entries_.empty() && entries_.front().used_at + time_.Ticks(kUnusedRangeKept) <= time_.now()) {
    Evict(index_.find(entries_.front().key));
  }
}

}  // namespace flotilla::broker
