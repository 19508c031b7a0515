// Finds the records of one decoded entry by offset. Ascending offsets cost one walk over the entry in all.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/partition/compaction/compacted_records.h"

namespace flotilla::partition {

class RecordFinder {
 public:
  struct Found {
    std::string_view record;  // without tag and length; valid as long as the finder
    int64_t append_timestamp_ms = 0;
  };

  RecordFinder() = default;
  explicit RecordFinder(std::vector<CompactedRun> runs) : runs_(std::move(runs)) {}

  // Returns nullopt if the entry has no record at `offset`.
  std::optional<Found> Find(Offset offset);

  // All records are in [begin, end). Compaction may have left gaps.
  Offset begin() const { return runs_.empty() ? Offset{} : runs_.front().base_offset; }
  Offset end() const { return runs_.empty() ? Offset{} : runs_.back().end_offset(); }
  // Of all records, uncompressed.
  size_t bytes() const;

 private:
  std::vector<CompactedRun> runs_;
  // The record that was found last: its run, its number in the run, and its first byte.
  size_t run_ = 0;
  uint32_t number_ = 0;
  size_t position_ = 0;
};

}  // namespace flotilla::partition
