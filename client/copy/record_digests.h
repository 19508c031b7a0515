// Reads ranges of partitions as checksums, so that two clusters can be compared in bounded memory.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/copy/transfer.h"

namespace flotilla::copy {

struct OffsetRange {
  ReadFrom from;
  int64_t first_offset = 0;
  int64_t end_offset = 0;
};

// The committed records of a range, from `first_offset` to `end_offset`.
struct RangeDigest {
  int64_t first_offset = 0;  // later than asked for, if records were trimmed
  int64_t end_offset = 0;    // earlier than asked for, if the range has too many records for one call
  std::vector<RecordMark> records = {};
};

// One digest for each range. `keep_going` ends the read with its error. Fails if no range makes progress for `timeout`.
Result<std::vector<RangeDigest>> ReadDigests(Reader& reader, const std::vector<OffsetRange>& ranges, const Clock& clock, Duration timeout,
                                             const std::function<Error()>& keep_going);

struct DigestComparison {
  int64_t compared_records = 0;
  int64_t end_offset = 0;  // where the next comparison starts
  enum class Difference : uint8_t { kNone, kContent, kOnlyInSource, kOnlyInCopy } difference = Difference::kNone;
  int64_t offset = 0;  // of the first difference
};
struct DigestRules {
  bool compacted = false;     // each side compacts on its own schedule, so a record may be on one side only
  bool append_times = false;  // are compared too
};
// In the offsets that both digests cover.
DigestComparison CompareDigests(const RangeDigest& source, const RangeDigest& copy, DigestRules rules);

}  // namespace flotilla::copy
