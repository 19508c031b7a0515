// Checks that a batch with a duplicate sequence number has the same records as the log. Two producers that share a producer id give the
// same numbers to different records, and the second one must not get an acknowledgement.
//
//   Sameness sameness = CompareInMemory(repeated, context);       // nearly always decides
//   if (sameness == Sameness::kNotInMemory) ... CompareInLog(repeated, log, group) ...      // on a reader
//
// The check needs no extra state, because log entries have checksums. A batch that was split or compressed differently the first time is
// compared by its uncompressed records.
#pragma once

#include <cstdint>

#include "server/partition/context.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct RepeatedBatch {
  Offset base_offset;  // where its sequence was appended, committed or not
  uint32_t count = 0;  // of records
  uint32_t crc32c = 0;
  uint32_t plain_crc32c = 0;  // before compression
  // Equal records of another transaction are not a duplicate: that transaction may have been aborted.
  TransactionId transaction = {};
  // An entry with the same offsets counts as equal, whatever its records.
  bool by_sequence = false;
};

enum class Sameness : uint8_t { kSame, kOther, kNotInMemory };

// Runs on the group's executor.
Sameness CompareInMemory(const RepeatedBatch& repeated, const Context& context);

// Returns whether the records are equal. Blocks on disk reads. OFFSET_OUT_OF_RANGE, TRIMMED: the log does not have it any more.
Result<bool> CompareInLog(const RepeatedBatch& repeated, const storage::LogReader& log, GroupId group);

}  // namespace flotilla::partition
