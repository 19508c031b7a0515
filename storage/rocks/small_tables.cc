#include "storage/rocks/small_tables.h"

#include <glog/logging.h>

#include <algorithm>
#include <span>
#include <vector>

#include "storage/rocks/table_usage.h"

namespace flotilla::storage {
namespace {

constexpr size_t kMergedRunsMin = 8;
constexpr uint64_t kMergedBytesMax = kTableBytesTarget / 8;

// How many of the first runs to merge; 0: none. No run may be more than half of the result, so a row is rewritten only while its table
// doubles.
size_t MergeablePrefix(std::span<const TableRun> runs) {
  size_t mergeable = 0;
  uint64_t bytes = 0;
  uint64_t largest = 0;
  for (size_t count = 1; count <= runs.size(); ++count) {
    const TableRun& run = runs[count - 1];
    bytes += run.file_bytes();
    largest = std::max(largest, run.file_bytes());
    if (run.level == 0 || run.level != runs.front().level || bytes > kMergedBytesMax) break;
    if (count >= kMergedRunsMin && 2 * largest <= bytes) mergeable = count;
  }
  return mergeable;
}

}  // namespace

void MergeSmallTables(Engine& engine, Family family) {
  const std::vector<TableRun> runs = RunsOf(engine.Tables(family));
  for (std::span<const TableRun> rest = runs; !rest.empty(); rest = rest.subspan(1)) {
    const size_t count = MergeablePrefix(rest);
    if (count == 0) continue;
    TableRun merged{.level = rest.front().level, .tables = {}};
    for (const TableRun& run : rest.first(count)) merged.tables.insert(merged.tables.end(), run.tables.begin(), run.tables.end());
    if (merged.file_bytes() > CompactionBudget(engine.FreeBytes())) return;
    if (!VerifyChecksums(engine, merged).ok()) {
      rest = rest.subspan(count - 1);
      continue;
    }
    const rocksdb::Status status = CompactInLevel(engine, family, merged);
    VLOG(1) << "merge family=" << engine.family(family)->GetName() << " tables=" << merged.tables.size() << " status=" << status.ToString();
    return;
  }
}

}  // namespace flotilla::storage
