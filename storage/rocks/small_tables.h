// Merges the small tables of a log family. RocksDB moves tables that do not overlap, and never merges them. So a slow log beside a fast one
// would keep a table, and its file descriptor, for every flush that the fast one causes.
#pragma once

#include "storage/rocks/engine.h"

namespace flotilla::storage {

// Does at most one compaction, of a few MiB. What fails or is left waits for the next call.
void MergeSmallTables(Engine& engine, Family family);

}  // namespace flotilla::storage
