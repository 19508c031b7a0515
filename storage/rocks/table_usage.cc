#include "storage/rocks/table_usage.h"

#include <rocksdb/sst_file_reader.h>

#include <algorithm>
#include <memory>

#include "storage/rocks/rows.h"
#include "storage/rocks/table_pointers.h"

namespace flotilla::storage {
namespace {

// A table's raw key size counts a sequence number and a type with each key.
constexpr uint64_t kKeyTrailerBytes = 8;
// What a row takes in a table beside key and value, at most: lengths, index, filter, and its item in the list of pointers.
constexpr uint64_t kRowOverheadBytes = 64;

std::string PathOf(const rocksdb::SstFileMetaData& table) { return table.db_path + table.name; }

Status Unreadable(const rocksdb::SstFileMetaData& table, const rocksdb::Status& why) {
  return Status(Reason::kDataLoss, PathOf(table) + " cannot be read: " + why.ToString());
}

rocksdb::Options ReaderOptions(Engine& engine) {
  rocksdb::Options options;
  options.env = engine.db().GetEnv();
  return options;
}

// Calls `visit(begin, end)` for each deleted range that overlaps the keys [first, last].
template <typename Visit>
void ForEachRangeIn(const DeletedRanges& deleted, const std::string& first, const std::string& last, const Visit& visit) {
  // The boundary of a range tombstone can be shorter than a group's prefix.
  const GroupId from = GroupOfKey(first + std::string(sizeof(uint64_t), '\0')).value_or(GroupId{});
  for (auto range = deleted.by_group.lower_bound(from); range != deleted.by_group.end(); ++range) {
    const std::string begin = GroupPrefix(range->first);
    if (begin > last) return;
    if (first < range->second.end) visit(begin, range->second.end);
  }
}

Status AddUsage(Engine& engine, const rocksdb::SstFileMetaData& table, const DeletedRanges& deleted, TableUsage* usage) {
  rocksdb::SstFileReader reader(ReaderOptions(engine));
  rocksdb::Status status = reader.Open(PathOf(table));
  if (!status.ok()) return Unreadable(table, status);
  const std::shared_ptr<const rocksdb::TableProperties> properties = reader.GetTableProperties();
  const std::optional<PointerList> pointers = PointerList::Of(properties);
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> row(reader.NewIterator(options));
  uint64_t rows = 0;
  uint64_t raw_bytes = 0;
  ForEachRangeIn(deleted, table.smallestkey, table.largestkey, [&](const std::string& begin, const std::string& end) {
    for (row->Seek(begin); row->Valid() && ToView(row->key()) < end; row->Next()) {
      ++rows;
      raw_bytes += row->key().size() + kKeyTrailerBytes + row->value().size();
    }
    if (!row->status().ok()) status = row->status();
    if (pointers) usage->deleted_payload_bytes += pointers->BytesBelow(end) - pointers->BytesBelow(begin);
  });
  if (!status.ok()) return Unreadable(table, status);
  const uint64_t raw_total = std::max<uint64_t>({properties->raw_key_size + properties->raw_value_size, raw_bytes, 1});
  const uint64_t live_rows = properties->num_entries - std::min(properties->num_entries, rows);
  usage->live_bytes += std::min<uint64_t>(table.size, raw_total - raw_bytes + live_rows * kRowOverheadBytes);
  usage->deleted_bytes +=
      static_cast<uint64_t>(static_cast<double>(raw_bytes) / static_cast<double>(raw_total) * static_cast<double>(table.size));
  return {};
}

// The size of the tables of a level above 0 that overlap the keys [first, last].
uint64_t OverlappingBytes(const rocksdb::LevelMetaData& level, const std::string& first, const std::string& last) {
  auto table = std::partition_point(level.files.begin(), level.files.end(), [&](const auto& file) { return file.largestkey < first; });
  uint64_t bytes = 0;
  for (; table != level.files.end() && table->smallestkey <= last; ++table) bytes += table->size;
  return bytes;
}

}  // namespace

uint64_t TableRun::file_bytes() const {
  uint64_t bytes = 0;
  for (const rocksdb::SstFileMetaData& table : tables) bytes += table.size;
  return bytes;
}

std::vector<TableRun> RunsOf(const rocksdb::ColumnFamilyMetaData& family) {
  std::vector<TableRun> runs;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    for (const rocksdb::SstFileMetaData& table : level.files) {
      const bool joins =
          level.level != 0 && !runs.empty() && runs.back().level == level.level && runs.back().last_key() >= table.smallestkey;
      if (!joins) runs.push_back({.level = level.level, .tables = {}});
      runs.back().tables.push_back(table);
    }
  }
  return runs;
}

bool Overlaps(const TableRun& run, const DeletedRanges& deleted) {
  bool overlaps = false;
  ForEachRangeIn(deleted, run.first_key(), run.last_key(), [&overlaps](const std::string&, const std::string&) { overlaps = true; });
  return overlaps;
}

Result<TableUsage> MeasureUsage(Engine& engine, Family family, const TableRun& run, const DeletedRanges& deleted) {
  TableUsage usage;
  for (const rocksdb::SstFileMetaData& table : run.tables) {
    const DeletedRanges::Range* range = deleted.Find(table.smallestkey);
    // The other families have tombstones, which may survive a compaction.
    if (family >= kFirstLogFamily && range != nullptr && table.largestkey < range->end) {
      usage.deleted_bytes += table.size;
    } else {
      FLOTILLA_RETURN_IF_ERROR(AddUsage(engine, table, deleted, &usage));
    }
  }
  return usage;
}

Status VerifyChecksums(Engine& engine, const TableRun& run) {
  for (const rocksdb::SstFileMetaData& table : run.tables) {
    rocksdb::SstFileReader reader(ReaderOptions(engine));
    rocksdb::Status status = reader.Open(PathOf(table));
    if (status.ok()) status = reader.VerifyChecksum();
    if (!status.ok()) return Unreadable(table, status);
  }
  return {};
}

rocksdb::Status CompactInLevel(Engine& engine, Family family, const TableRun& run) {
  std::vector<std::string> names;
  names.reserve(run.tables.size());
  for (const rocksdb::SstFileMetaData& table : run.tables) names.push_back(table.name);
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kNoCompression;
  if (run.level != 0) options.output_file_size_limit = kTableBytesTarget;
  return engine.db().CompactFiles(options, engine.family(family), names, run.level);
}

uint64_t LargestCompactionBytes(const rocksdb::ColumnFamilyMetaData& family) {
  uint64_t largest = 0;
  // Level 0 is compacted as a whole, into level 1.
  if (const rocksdb::LevelMetaData& top = family.levels.front(); !top.files.empty()) {
    std::string first = top.files.front().smallestkey;
    std::string last = top.files.front().largestkey;
    for (const rocksdb::SstFileMetaData& table : top.files) {
      first = std::min(first, table.smallestkey);
      last = std::max(last, table.largestkey);
    }
    largest = top.size + OverlappingBytes(family.levels[1], first, last);
  }
  for (const TableRun& run : RunsOf(family)) {
    if (run.level == 0) continue;
    const size_t next = static_cast<size_t>(run.level) + 1;
    const uint64_t below = next < family.levels.size() ? OverlappingBytes(family.levels[next], run.first_key(), run.last_key()) : 0;
    largest = std::max(largest, run.file_bytes() + below);
  }
  return largest;
}

}  // namespace flotilla::storage
