// The offsets of the records that are the newest of their keys, built by one ordered scan of the key rows. That is about twenty times
// cheaper than a lookup of each key.
//
//   OffsetMap offset_map({.from = next, .end = end}, index);               // on the group's executor
//   while (!offset_map.complete()) offset_map.ReadRows(log, group);            // on a reader, a page at a time
//   offset_map.Judge(key, offset);                                         // on a reader
//
// Keys that are written meanwhile are added to a filter. For those, and for keys without a row, the verdict is kUnknown.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/keys/key_filter.h"
#include "server/partition/keys/key_index.h"

namespace flotilla::partition {

class OffsetMap {
 public:
  struct Scope {
    Offset from;  // the records that will be asked about: [from, end)
    Offset end;
    bool indexed = true;  // false: their keys have no rows yet, so only a record after `end` replaces one
    size_t offsets_max = limits::kOffsetMapOffsetsMax;
    bool lags = false;  // true: records from `end` on replace none, and the verdict for their keys is kUnknown
  };
  enum class Verdict : uint8_t { kStays, kReplaced, kUnknown };

  // `index` reports new records to this map until the map is destroyed or the next one is created.
  OffsetMap(const Scope& scope, KeyIndex& index);

  // DATA_LOSS.
  Status ReadRows(const storage::LogReader& log, GroupId group);
  bool complete() const { return complete_; }

  // Requires complete().
  Verdict Judge(std::string_view key, Offset offset) const;
  // Whether the record at `offset` replaces the older ones of its key.
  bool Counts(Offset offset) const { return !scope_.lags || offset < scope_.end; }
  // False: the key was not in the in-memory index when the map was created, and no record of it was applied since.
  bool MayHaveChanged(std::string_view key) const { return changed_->MayHave(key); }
  // With too many keys the map covers only the first records of its scope. Returns whether a new map is worth its cost from `offset` on.
  bool SpentAt(Offset offset) const;

 private:
  void Count(std::string_view key, Offset newest);
  void KeepLowerHalf();
  bool Covers(Offset offset) const { return offset >= scope_.from && offset < covered_end_; }

  const Scope scope_;
  const bool rows_void_;
  const std::shared_ptr<KeyFilter> changed_;
  KeyFilter counted_;
  KeyFilter lagging_;             // the keys whose newest record does not count
  std::vector<uint32_t> newest_;  // offsets, counted from scope_.from; sorted when complete
  Offset covered_end_;
  std::string after_;  // the last row that was read
  uint64_t keys_ = 0;
  bool complete_ = false;
};

}  // namespace flotilla::partition
