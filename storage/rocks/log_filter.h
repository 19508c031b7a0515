// What happens to rows whenever RocksDB writes a table: deleted rows are left out, and a flush converts marked rows to pointers.
//
// A trim writes no range tombstone. That would share a table with the newest entries, and the table would then overlap every other table of
// the log. Freeing the oldest entries would mean rewriting all live ones, and a full disk has no space for that.
#pragma once

#include <rocksdb/options.h>

#include "storage/rocks/batch_positions.h"
#include "storage/rocks/deleted_rows.h"
#include "storage/rocks/kept_files.h"

namespace flotilla::storage {

// For a family of logs. `deleted`, `positions` and `kept` outlive the database.
void FilterLogRows(const DeletedRows& deleted, Family family, const BatchPositions& positions, KeptFiles& kept,
                   rocksdb::ColumnFamilyOptions* options);
// For the families of state and snapshots: compactions drop the rows of destroyed groups. `deleted` outlives the database.
void FilterDestroyedRows(const DeletedRows& deleted, Family family, rocksdb::ColumnFamilyOptions* options);

}  // namespace flotilla::storage
