#include "storage/rocks/log_filter.h"

#include <rocksdb/compaction_filter.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "storage/log/entry.h"
#include "storage/rocks/log_row.h"

namespace flotilla::storage {
namespace {

class LogFilter final : public rocksdb::CompactionFilter {
 public:
  LogFilter(DeletedRanges deleted, bool makes_pointers, const BatchPositions& positions, KeptFiles& kept)
      : deleted_(std::move(deleted)), makes_pointers_(makes_pointers), positions_(positions), kept_(kept) {}

  const char* Name() const override { return "flotilla.LogFilter"; }

  Decision FilterV2(int /*level*/, const rocksdb::Slice& key, ValueType /*type*/, const rocksdb::Slice& value, std::string* changed,
                    std::string* skip_until) const override {
    if (const DeletedRanges::Range* range = deleted_.Find(key.ToStringView())) {
      *skip_until = range->end;
      return Decision::kRemoveAndSkipUntil;  // kRemove would leave a tombstone for each row
    }
    return makes_pointers_ && MakePointer(ParseLogRow(value.ToStringView()), changed) ? Decision::kChangeValue : Decision::kKeep;
  }

 private:
  bool MakePointer(const LogRow& row, std::string* pointer) const {
    const std::optional<WalPosition> position = row.mark ? positions_.Find(*row.mark) : std::nullopt;
    if (!position || !kept_.Keep(position->file)) return false;
    pointer->clear();
    AppendRowPrefix(*position, pointer);
    pointer->append(row.entry.substr(0, kEncodedHeaderBytes));
    return true;
  }

  const DeletedRanges deleted_;
  const bool makes_pointers_;
  const BatchPositions& positions_;
  KeptFiles& kept_;
};

class LogFilters final : public rocksdb::CompactionFilterFactory {
 public:
  LogFilters(const DeletedRows& deleted, Family family, const BatchPositions& positions, KeptFiles& kept)
      : deleted_(deleted), family_(family), positions_(positions), kept_(kept) {}

  const char* Name() const override { return "flotilla.LogFilters"; }
  bool ShouldFilterTableFileCreation(rocksdb::TableFileCreationReason reason) const override {
    return reason == rocksdb::TableFileCreationReason::kFlush || reason == rocksdb::TableFileCreationReason::kCompaction;
  }
  std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(const rocksdb::CompactionFilter::Context& context) override {
    // Only a flush holds the WAL's file until its table is installed.
    const bool makes_pointers = context.reason == rocksdb::TableFileCreationReason::kFlush;
    return std::make_unique<LogFilter>(deleted_.Copy(family_), makes_pointers, positions_, kept_);
  }

 private:
  const DeletedRows& deleted_;
  const Family family_;
  const BatchPositions& positions_;
  KeptFiles& kept_;
};

class DestroyedFilter final : public rocksdb::CompactionFilter {
 public:
  explicit DestroyedFilter(DeletedRanges deleted) : deleted_(std::move(deleted)) {}

  const char* Name() const override { return "flotilla.DestroyedFilter"; }

  Decision FilterV2(int /*level*/, const rocksdb::Slice& key, ValueType /*type*/, const rocksdb::Slice& /*value*/, std::string* /*changed*/,
                    std::string* skip_until) const override {
    if (deleted_.Find(key.ToStringView()) == nullptr) return Decision::kKeep;
    // One key at a time. A longer skip could pass over a whole table and lose its range tombstones, and a group that is created with the
    // same id would then see the rows of lower levels.
    *skip_until = key.ToString() + '\0';
    return Decision::kRemoveAndSkipUntil;
  }

 private:
  const DeletedRanges deleted_;
};

class DestroyedFilters final : public rocksdb::CompactionFilterFactory {
 public:
  DestroyedFilters(const DeletedRows& deleted, Family family) : deleted_(deleted), family_(family) {}

  const char* Name() const override { return "flotilla.DestroyedFilters"; }
  std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(const rocksdb::CompactionFilter::Context& /*context*/) override {
    DeletedRanges deleted = deleted_.Copy(family_);
    if (deleted.by_group.empty()) return nullptr;
    return std::make_unique<DestroyedFilter>(std::move(deleted));
  }

 private:
  const DeletedRows& deleted_;
  const Family family_;
};

}  // namespace

void FilterLogRows(const DeletedRows& deleted, Family family, const BatchPositions& positions, KeptFiles& kept,
                   rocksdb::ColumnFamilyOptions* options) {
  options->compaction_filter_factory = std::make_shared<LogFilters>(deleted, family, positions, kept);
}

void FilterDestroyedRows(const DeletedRows& deleted, Family family, rocksdb::ColumnFamilyOptions* options) {
  options->compaction_filter_factory = std::make_shared<DestroyedFilters>(deleted, family);
}

}  // namespace flotilla::storage
