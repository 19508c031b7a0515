#include "storage/log/log_store.h"

#include <algorithm>

namespace flotilla::storage {
namespace {

// What a part costs beside its payload, in queues and in the store: keys, rows, bookkeeping.
constexpr size_t kPartOverheadBytes = 64;

bool HasChunkFrom(const WriteTask& task, uint32_t number) {
  return std::ranges::any_of(task.chunks, [number](const SnapshotChunkWrite& chunk) { return chunk.number >= number; });
}

}  // namespace

size_t WriteTask::bytes() const {
  size_t sum = kPartOverheadBytes;
  if (create) sum += kPartOverheadBytes + create->label.size();
  if (snapshot) sum += kPartOverheadBytes + snapshot->configuration.size();
  for (const Entry& entry : entries) sum += entry.bytes();
  for (const StateWrite& row : state) sum += kPartOverheadBytes + row.key.size() + row.value.size();
  for (const SnapshotChunkWrite& chunk : chunks) sum += kPartOverheadBytes + chunk.data.size();
  return sum + kPartOverheadBytes * drop_snapshots.size();
}

bool WriteTask::empty() const {
  return !create && !next_life && !snapshot && entries.empty() && !hard_state && state.empty() && chunks.empty() &&
         drop_snapshots.empty() && !destroy;
}

bool WriteTask::grows() const {
  const bool data = std::any_of(entries.begin(), entries.end(), [](const Entry& entry) { return entry.header.kind == EntryKind::kData; });
  return data || !state.empty() || HasChunkFrom(*this, kTrimSnapshotChunks) || create.has_value();
}

bool WriteTask::fits(uint64_t free_bytes) const {
  return free_bytes >= kTrimSnapshotChunks * limits::kSnapshotChunkBytes || !HasChunkFrom(*this, 1);
}

}  // namespace flotilla::storage
