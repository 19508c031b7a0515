// What the tables of a family hold of deleted rows, and how much free space a compaction of them needs.
#pragma once

#include <rocksdb/metadata.h>

#include <cstdint>
#include <string>
#include <vector>

#include "storage/base/status.h"
#include "storage/rocks/engine.h"

namespace flotilla::storage {

// The smallest input of a compaction: one table, or neighbours in a level that share a boundary key.
struct TableRun {
  int level = 0;
  std::vector<rocksdb::SstFileMetaData> tables;  // in key order; at least one

  const std::string& first_key() const { return tables.front().smallestkey; }
  const std::string& last_key() const { return tables.back().largestkey; }
  uint64_t file_bytes() const;
};
std::vector<TableRun> RunsOf(const rocksdb::ColumnFamilyMetaData& family);

bool Overlaps(const TableRun& run, const DeletedRanges& deleted);

struct TableUsage {
  uint64_t live_bytes = 0;             // an upper bound of what a compaction of the tables writes
  uint64_t deleted_bytes = 0;          // in the tables themselves
  uint64_t deleted_payload_bytes = 0;  // in kept files, behind deleted pointers
};
// Reads the deleted rows, unless a single range covers a whole table.
Result<TableUsage> MeasureUsage(Engine& engine, Family family, const TableRun& run, const DeletedRanges& deleted);
// Reads everything. A compaction that meets a damaged block would stop the node.
Status VerifyChecksums(Engine& engine, const TableRun& run);
// Rewrites the tables without their deleted rows. Verify their checksums first.
rocksdb::Status CompactInLevel(Engine& engine, Family family, const TableRun& run);

// What one compaction may write. The other half is for flushes, the WAL, and a second compaction.
inline uint64_t CompactionBudget(uint64_t free_bytes) { return free_bytes / 2; }
// The input of the largest compaction that RocksDB could start by itself.
uint64_t LargestCompactionBytes(const rocksdb::ColumnFamilyMetaData& family);

}  // namespace flotilla::storage
