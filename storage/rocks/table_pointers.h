// Pointers in tables: a flush makes them of marked rows (log_filter.h), and every table lists its own in a property. RocksDB has the
// properties of all tables in memory, so what is pointed to is known without reading a row.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/options.h>
#include <rocksdb/table_properties.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/status.h"
#include "storage/rocks/batch_positions.h"
#include "storage/rocks/kept_files.h"

namespace flotilla::storage {

// For a family of logs.
void ListPointers(rocksdb::ColumnFamilyOptions* family);

// The pointers of one table in the order of their keys, also those that a newer row or a removal hides.
class PointerList {
 public:
  struct Item {
    std::string_view key;
    WalPosition position;
    uint64_t bytes = 0;
    uint64_t end() const { return WalEnd(position.offset, bytes); }
  };

  // Nothing: the table has no list.
  static std::optional<PointerList> Of(const std::shared_ptr<const rocksdb::TableProperties>& table);

  size_t size() const;
  Item operator[](size_t at) const;
  // The size of the payloads whose keys are below `key`.
  uint64_t BytesBelow(std::string_view key) const;

 private:
  uint64_t BytesOfFirst(size_t count) const;

  std::shared_ptr<const rocksdb::TableProperties> table_;  // owns the items
  std::string_view items_;
};

struct TablePointers {
  std::vector<std::vector<PointerList>> lists;  // by family, in the order in which they were asked for
  // The number of the newest table without a list. Tables and WAL files share one number sequence, so that table can point only into files
  // with lower numbers.
  uint64_t unknown_below = 0;

  template <typename Visit>
  void ForEach(const Visit& visit) const {
    for (size_t family = 0; family < lists.size(); ++family) ForEachIn(family, visit);
  }
  template <typename Visit>
  void ForEachIn(size_t family, const Visit& visit) const {
    for (const PointerList& list : lists[family]) {
      for (size_t at = 0; at < list.size(); ++at) visit(list[at]);
    }
  }
};
// Returns the pointers of the families' current tables.
Result<TablePointers> ReadPointers(rocksdb::DB& db, std::span<rocksdb::ColumnFamilyHandle* const> families);

// The size of the payloads that the keys in [begin, end) point to.
uint64_t PointedBytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end);

}  // namespace flotilla::storage
