// Which old records are the newest of their keys, from one pass over the rows of keys in their order. That is some twenty times cheaper
// than looking each key up.
//
//   OffsetMap census({.from = next, .end = end}, index);               // on the group's executor
//   while (!census.complete()) census.ReadRows(log, group);            // on a reader, a page at a time
//   census.Judge(key, offset);                                         // on a reader
//
// Keys that are written meanwhile go into a filter. Of those, and of keys without a row, the census says that it does not know.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/key_filter.h"
#include "server/partition/key_index.h"

namespace flotilla::partition {

class OffsetMap {
 public:
  struct Scope {
    Offset from;  // the records that will be asked about: [from, end)
    Offset end;
    bool indexed = true;  // false: their keys have no rows yet, so only a record behind them replaces one
    size_t offsets_max = limits::kOffsetMapOffsetsMax;
  };
  enum class Verdict : uint8_t { kStays, kReplaced, kUnknown };

  // `index` tells it of new records for as long as it lives, or until the next one is made.
  OffsetMap(const Scope& scope, KeyIndex& index);

  // DATA_LOSS.
  Status ReadRows(const storage::LogReader& log, GroupId group);
  bool complete() const { return complete_; }

  // Once it is complete.
  Verdict Judge(std::string_view key, Offset offset) const;
  // False: the index had nothing of the key in memory when the census began, and no record of it was applied since.
  bool MayHaveChanged(std::string_view key) const { return changed_->MayHave(key); }
  // With more keys than fit it knows only the first records of its scope. Whether another census is worth its cost from `offset` on.
  bool SpentAt(Offset offset) const;

 private:
  void Count(std::string_view key, Offset newest);
  void KeepLowerHalf();
  bool Covers(Offset offset) const { return offset >= scope_.from && offset < covered_end_; }

  const Scope scope_;
  const bool rows_void_;
  const std::shared_ptr<KeyFilter> changed_;
  KeyFilter counted_;
  std::vector<uint32_t> newest_;  // offsets, counted from scope_.from; sorted when complete
  Offset covered_end_;
  std::string after_;  // the last row that was read
  uint64_t keys_ = 0;
  bool complete_ = false;
};

}  // namespace flotilla::partition
