#include "server/partition/compaction/offset_map.h"

#include <algorithm>
#include <limits>

namespace flotilla::partition {
namespace {

constexpr size_t kOffsetMapPageBytes = 256 * limits::kKiB;
// If the keys need more offset maps than this, a full scan for each map costs more than key lookups.
constexpr uint64_t kOffsetMapsMax = 8;

}  // namespace

OffsetMap::OffsetMap(const Scope& scope, KeyIndex& index)
    : scope_(scope),
      rows_void_(index.is_void()),
      changed_(std::make_shared<KeyFilter>(scope.end - scope.from)),
      counted_(scope.end - scope.from),
      lagging_(scope.lags ? scope.end - scope.from : 0),
      covered_end_(std::min(scope.end, scope.from + std::numeric_limits<uint32_t>::max())) {
  index.ReportChangesTo(changed_);
  index.ForEachInMemory([this](std::string_view key, const KeyPosition& position) {
    changed_->Add(key);  // the store may have an older row of it
    Count(key, position.offset);
  });
}

Status OffsetMap::ReadRows(const storage::LogReader& log, GroupId group) {
  using Rows = std::vector<storage::LogReader::StateRow>;
  const Result<Rows> rows = rows_void_ ? Result<Rows>(Rows()) : log.ScanState(group, kKeyRows, after_, kOffsetMapPageBytes);
  if (!rows.ok()) return rows.status();
  for (const storage::LogReader::StateRow& row : *rows) {
    const Result<KeyPosition> position = DecodeKeyPosition(row.value.view());
    if (!position.ok()) return Status(Reason::kDataLoss, std::string(position.status().message()));
    Count(std::string_view(row.key).substr(kKeyRows.size()), position->offset);
  }
  complete_ = rows->empty();
  if (complete_) {
    std::sort(newest_.begin(), newest_.end());
  } else {
    after_ = rows->back().key;
  }
  return {};
}

void OffsetMap::Count(std::string_view key, Offset newest) {
  ++keys_;
  if (!Counts(newest)) return lagging_.Add(key);
  if (scope_.indexed || newest >= scope_.end) counted_.Add(key);
  if (!scope_.indexed || !Covers(newest)) return;
  newest_.push_back(static_cast<uint32_t>(newest - scope_.from));
  if (newest_.size() >= scope_.offsets_max) KeepLowerHalf();
}

void OffsetMap::KeepLowerHalf() {
  const auto middle = newest_.begin() + static_cast<std::ptrdiff_t>(newest_.size() / 2);
  std::nth_element(newest_.begin(), middle, newest_.end());
  covered_end_ = scope_.from + *middle;
  newest_.erase(middle, newest_.end());
}

OffsetMap::Verdict OffsetMap::Judge(std::string_view key, Offset offset) const {
  if (!scope_.indexed) return counted_.MayHave(key) || changed_->MayHave(key) ? Verdict::kUnknown : Verdict::kStays;
  if (!Covers(offset) || (scope_.lags && lagging_.MayHave(key))) return Verdict::kUnknown;
  if (std::binary_search(newest_.begin(), newest_.end(), offset - scope_.from)) {
    return changed_->MayHave(key) ? Verdict::kUnknown : Verdict::kStays;
  }
  return counted_.MayHave(key) ? Verdict::kReplaced : Verdict::kUnknown;
}

bool OffsetMap::SpentAt(Offset offset) const {
  return complete_ && scope_.indexed && offset != scope_.from && !Covers(offset) && keys_ <= kOffsetMapsMax * scope_.offsets_max;
}

}  // namespace flotilla::partition
