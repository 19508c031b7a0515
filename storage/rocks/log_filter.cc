#include "storage/rocks/log_filter.h"

#include <rocksdb/compaction_filter.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "storage/log/entry.h"
#include "storage/rocks/log_row.h"
#include "storage/rocks/rows.h"

namespace flotilla::storage {
namespace {

class LogFilter final : public rocksdb::CompactionFilter {
 public:
  LogFilter(std::map<GroupId, LogIndex> trimmed, bool makes_pointers, const BatchPlaces& places, KeptFiles& kept)
      : trimmed_(std::move(trimmed)), makes_pointers_(makes_pointers), places_(places), kept_(kept) {}

  const char* Name() const override { return "flotilla.LogFilter"; }

  Decision FilterV2(int /*level*/, const rocksdb::Slice& key, ValueType /*type*/, const rocksdb::Slice& value, std::string* changed,
                    std::string* skip_until) const override {
    const std::optional<LogPlace> place = ParseLogKey(key.ToStringView());
    const auto trimmed = place ? trimmed_.find(place->group) : trimmed_.end();
    if (trimmed != trimmed_.end() && place->index <= trimmed->second) {
      *skip_until = LogKey(place->group, trimmed->second + 1);
      return Decision::kRemoveAndSkipUntil;  // kRemove would leave a deletion for each row
    }
    return makes_pointers_ && MakePointer(ParseLogRow(value.ToStringView()), changed) ? Decision::kChangeValue : Decision::kKeep;
  }

 private:
  bool MakePointer(const LogRow& row, std::string* pointer) const {
    const std::optional<WalPlace> place = row.mark ? places_.Find(*row.mark) : std::nullopt;
    if (!place || !kept_.Keep(place->file)) return false;
    pointer->clear();
    AppendRowPrefix(*place, pointer);
    pointer->append(row.entry.substr(0, kEncodedHeaderBytes));
    return true;
  }

  const std::map<GroupId, LogIndex> trimmed_;
  const bool makes_pointers_;
  const BatchPlaces& places_;
  KeptFiles& kept_;
};

class LogFilters final : public rocksdb::CompactionFilterFactory {
 public:
  LogFilters(const TrimmedRows& trimmed, const BatchPlaces& places, KeptFiles& kept) : trimmed_(trimmed), places_(places), kept_(kept) {}

  const char* Name() const override { return "flotilla.LogFilters"; }
  bool ShouldFilterTableFileCreation(rocksdb::TableFileCreationReason reason) const override {
    return reason == rocksdb::TableFileCreationReason::kFlush || reason == rocksdb::TableFileCreationReason::kCompaction;
  }
  std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(const rocksdb::CompactionFilter::Context& context) override {
    // Only a flush holds the WAL's file until its table is installed.
    const bool makes_pointers = context.reason == rocksdb::TableFileCreationReason::kFlush;
    return std::make_unique<LogFilter>(trimmed_.Copy(), makes_pointers, places_, kept_);
  }

 private:
  const TrimmedRows& trimmed_;
  const BatchPlaces& places_;
  KeptFiles& kept_;
};

}  // namespace

void TrimmedRows::Set(GroupId group, LogIndex upto) {
  const MutexLock lock(mutex_);
  upto_[group] = upto;
}

void TrimmedRows::Forget(GroupId group) {
  const MutexLock lock(mutex_);
  upto_.erase(group);
}

std::map<GroupId, LogIndex> TrimmedRows::Copy() const {
  const MutexLock lock(mutex_);
  return upto_;
}

void FilterLogRows(const TrimmedRows& trimmed, const BatchPlaces& places, KeptFiles& kept, rocksdb::ColumnFamilyOptions* family) {
  family->compaction_filter_factory = std::make_shared<LogFilters>(trimmed, places, kept);
}

}  // namespace flotilla::storage
