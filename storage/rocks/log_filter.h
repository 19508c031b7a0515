// What happens to rows whenever RocksDB writes a table: deleted rows are left out, and a flush makes pointers of marked rows.
//
// A trim writes no range deletion. That would share a table with the newest entries, which then overlaps every other table of the log:
// freeing the oldest entries would mean writing all living ones again, and a full disk has no room for that.
#pragma once

#include <rocksdb/options.h>

#include "storage/rocks/batch_positions.h"
#include "storage/rocks/deleted_rows.h"
#include "storage/rocks/kept_files.h"

namespace flotilla::storage {

// For a family of logs. `deleted`, `places` and `kept` outlive the database.
void FilterLogRows(const DeletedRows& deleted, Family family, const BatchPositions& positions, KeptFiles& kept,
                   rocksdb::ColumnFamilyOptions* options);
// For the families of state and snapshots: compactions drop the rows of destroyed groups. `deleted` outlives the database.
void FilterDestroyedRows(const DeletedRows& deleted, Family family, rocksdb::ColumnFamilyOptions* options);

}  // namespace flotilla::storage
