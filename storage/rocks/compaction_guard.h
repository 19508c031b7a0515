// Cancels a running compaction before it fills the disk, which would stop the node. The brake (compaction_brake.h) cannot prevent that
// alone: free space may shrink after a compaction has started.
//
// The file system refuses a write of the compaction's output, and the engine's listener clears that error. RocksDB deletes the output,
// keeps the input, and tries again later. Flushes, the WAL and the manifest are never refused.
#pragma once

#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>

#include <cstdint>
#include <memory>

#include "storage/rocks/store_hooks.h"

namespace flotilla::storage {

// Wraps `target` and refuses such writes. `free_space` outlives it.
std::shared_ptr<rocksdb::FileSystem> GuardingCompactions(FreeSpace& free_space, uint64_t reserve_bytes,
                                                         const std::shared_ptr<rocksdb::FileSystem>& target);

// --- For the listener
// The calling thread is about to create this table.
void NoteTableCreation(const rocksdb::TableFileCreationBriefInfo& table);
bool IsCancelledCompaction(const rocksdb::Status& status);

}  // namespace flotilla::storage
