#include "storage/rocks/tail_cache.h"

#include <algorithm>

namespace flotilla::storage {

TailCache::Run TailCache::RunOf(std::span<const Entry> entries) {
  Run run{.group = entries.back().header.group, .last = entries.back().index()};
  for (const Entry& entry : entries) run.payload_bytes += entry.payload.size();
  run.bytes = run.payload_bytes + entries.size() * kEntryCostBytes;
  return run;
}

void TailCache::Add(const Run& run, bool has_readers) {
  payload_bytes_ += static_cast<int64_t>(run.payload_bytes);
  {
    const MutexLock lock(mutex_);
    Queue& queue = has_readers ? read_ : unread_;
    queue.runs.push_back(run);
    queue.bytes += run.bytes;
  }
  EvictExcess();
}

void TailCache::Resize(size_t bytes_max) {
  {
    const MutexLock lock(mutex_);
    bytes_max_ = bytes_max;
  }
  EvictExcess();
}

size_t TailCache::bytes() const {
  const MutexLock lock(mutex_);
  return read_.bytes + unread_.bytes;
}

// One run at a time, so that the writer never waits for a whole resize.
void TailCache::EvictExcess() {
  while (const std::optional<Run> run = TakeExcess()) {
    if (const std::shared_ptr<Group> group = table_.Find(run->group)) Removed(group->EvictTail(run->last));
  }
}

std::optional<TailCache::Run> TailCache::TakeExcess() {
  const MutexLock lock(mutex_);
  const bool unread_exceed = unread_.bytes > std::min(bytes_max_ / 2, kFollowerBytesMax);
  if (!unread_exceed && read_.bytes + unread_.bytes <= bytes_max_) return std::nullopt;
  Queue& queue = unread_exceed ? unread_ : read_;
  const Run run = queue.runs.front();
  queue.runs.pop_front();
  queue.bytes -= run.bytes;
  return run;
}

}  // namespace flotilla::storage
