#include "storage/rocks/table_pointers.h"

#include <algorithm>
#include <utility>

#include "storage/base/coding.h"
#include "storage/log/entry.h"
#include "storage/rocks/rocks_status.h"
#include "storage/rocks/rows.h"

namespace flotilla::storage {
namespace {

constexpr const char* kPointersProperty = "flotilla.pointers";
// An item of the list: the key, then these.
constexpr size_t kItemFileAt = kLogKeyBytes;
constexpr size_t kItemOffsetAt = kItemFileAt + 8;
constexpr size_t kItemSumAt = kItemOffsetAt + 8;  // the cumulative payload size, including this item
constexpr size_t kItemBytes = kItemSumAt + 8;

class PointerLister final : public rocksdb::TablePropertiesCollector {
 public:
  const char* Name() const override { return "flotilla.PointerLister"; }

  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice& value, rocksdb::EntryType type,
                             rocksdb::SequenceNumber /*sequence*/, uint64_t /*file_size*/) override {
    const LogRow row = ParseLogRow(value.ToStringView());
    if (type != rocksdb::kEntryPut || !row.pointer) return {};
    const Result<EntryHeader> header = DecodeEntryHeader(row.entry);
    whole_ = whole_ && header.ok() && key.size() == kLogKeyBytes;
    if (!whole_) return {};
    sum_ += header->payload_bytes;
    items_.append(key.ToStringView());
    for (const uint64_t number : {row.pointer->file, row.pointer->offset, sum_}) AppendLittle<uint64_t>(number, &items_);
    return {};
  }
  // RocksDB may call this twice.
  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    if (whole_) (*properties)[kPointersProperty] = items_;
    return {};
  }
  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  std::string items_;
  uint64_t sum_ = 0;
  bool whole_ = true;
};

class PointerListers final : public rocksdb::TablePropertiesCollectorFactory {
 public:
  const char* Name() const override { return "flotilla.PointerListers"; }
  rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context /*context*/) override { return new PointerLister; }
};

}  // namespace

void ListPointers(rocksdb::ColumnFamilyOptions* family) {
  family->table_properties_collector_factories.push_back(std::make_shared<PointerListers>());
}

std::optional<PointerList> PointerList::Of(const std::shared_ptr<const rocksdb::TableProperties>& table) {
  if (table == nullptr) return std::nullopt;
  const auto property = table->user_collected_properties.find(kPointersProperty);
  if (property == table->user_collected_properties.end() || property->second.size() % kItemBytes != 0) return std::nullopt;
  PointerList list;
  list.table_ = table;
  list.items_ = property->second;
  return list;
}

size_t PointerList::size() const { return items_.size() / kItemBytes; }

PointerList::Item PointerList::operator[](size_t at) const {
  const char* item = &items_[at * kItemBytes];
  return {.key = {item, kLogKeyBytes},
          .position = {.file = GetLittle<uint64_t>(item + kItemFileAt), .offset = GetLittle<uint64_t>(item + kItemOffsetAt)},
          .bytes = BytesOfFirst(at + 1) - BytesOfFirst(at)};
}

uint64_t PointerList::BytesOfFirst(size_t count) const {
  return count == 0 ? 0 : GetLittle<uint64_t>(&items_[(count - 1) * kItemBytes + kItemSumAt]);
}

uint64_t PointerList::BytesBelow(std::string_view key) const {
  size_t below = 0;
  for (size_t above = size(); below < above;) {
    const size_t middle = (below + above) / 2;
    if ((*this)[middle].key < key) {
      below = middle + 1;
    } else {
      above = middle;
    }
  }
  return BytesOfFirst(below);
}

Result<TablePointers> ReadPointers(rocksdb::DB& db, std::span<rocksdb::ColumnFamilyHandle* const> families) {
  TablePointers pointers;
  for (rocksdb::ColumnFamilyHandle* family : families) {
    rocksdb::TablePropertiesCollection tables;
    const rocksdb::Status status = db.GetPropertiesOfAllTables(family, &tables);
    if (!status.ok()) return FromOpen(status, db.GetName());
    pointers.lists.emplace_back();
    for (const auto& [path, table] : tables) {
      if (std::optional<PointerList> list = PointerList::Of(table)) {
        pointers.lists.back().push_back(*std::move(list));
      } else {
        pointers.unknown_below = std::max(pointers.unknown_below, NumberOfFile(path, kTableSuffix).value_or(UINT64_MAX));
      }
    }
  }
  return pointers;
}

uint64_t PointedBytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  const rocksdb::Range range(begin, end);
  rocksdb::TablePropertiesCollection tables;
  if (begin >= end || !db.GetPropertiesOfTablesInRange(family, &range, 1, &tables).ok()) return 0;
  uint64_t bytes = 0;
  for (const auto& [path, table] : tables) {
    if (const std::optional<PointerList> list = PointerList::Of(table)) bytes += list->BytesBelow(end) - list->BytesBelow(begin);
  }
  return bytes;
}

}  // namespace flotilla::storage
