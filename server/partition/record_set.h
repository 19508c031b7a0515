// The bytes of a RecordSet (proto/flotilla/v1/records.proto), walked and never parsed: about 10 ns a record.
//
//   Result<RecordSetSummary> summary = WalkRecordSet(bytes, {});      // every tag and length is checked
//   if (!summary.ok()) return summary.status();                       // CORRUPT_RECORDS at byte 17: record 3
//   of 900 bytes ... bytes.substr(FindRecord(bytes, 5))                                // records from number
//   5 on: a RecordSet again
//
// What passes can be read by every protobuf implementation: no group, no field number 0, no length or number
// of more bytes than it may have, UTF-8 where a string is. Fields that we do not know are accepted inside of
// records and headers. Pure functions; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "server/partition/limits.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::partition {

struct RecordLimits {
  uint32_t records = limits::kEntryRecordsMax;
  size_t record_bytes = limits::kRecordBytesMax;
  uint32_t headers = limits::kRecordHeadersMax;
};

// A record by its number in the set, and what is remarkable about it.
struct NumberedBytes {
  uint32_t record = 0;
  size_t bytes = 0;
  bool operator==(const NumberedBytes&) const = default;
};
struct NumberedTime {
  uint32_t record = 0;
  int64_t timestamp_ms = kNoTimestamp;
  bool operator==(const NumberedTime&) const = default;
};

struct RecordSetSummary {
  uint32_t records = 0;
  NumberedBytes largest;
  // Of the records that have a timestamp of their own.
  int64_t min_timestamp_ms = kNoTimestamp;
  NumberedTime latest;
  uint32_t without_timestamp = 0;
  bool operator==(const RecordSetSummary&) const = default;
};

// Checks all of it. CORRUPT_RECORDS (position) for bytes that are no set of at least one record;
// RECORD_TOO_LARGE (record, value, limit); LIMIT_EXCEEDED (value, limit) for too many records or headers;
// TIMESTAMP_OUT_OF_RANGE for -1 and kNoTimestamp.
Result<RecordSetSummary> WalkRecordSet(std::string_view set, const RecordLimits& limits);

// Where record `number` begins; the size of the set when it has no more than `number` records. The set was
// checked before; on one that was not, the answer is some position inside of it.
size_t FindRecord(std::string_view set, uint32_t number);

// Where every 1,024th record of a set begins. Who takes a large set in parts finds the next one without a walk over all that he has.
class RecordMarks {
 public:
  // The set was checked before.
  explicit RecordMarks(std::string_view set);
  // As FindRecord, in the set that the marks are of.
  size_t Find(std::string_view set, uint32_t number) const;
  size_t bytes() const { return marks_.size() * sizeof(uint32_t); }

 private:
  std::vector<uint32_t> marks_;
};

struct RecordRun {
  uint32_t records = 0;
  size_t bytes = 0;
  bool operator==(const RecordRun&) const = default;
};
// The records at the beginning of a set that take no more than `bytes_max` together, framing included; at most `records_max`. The set was
// checked before.
RecordRun FitRecords(std::string_view set, size_t bytes_max, uint32_t records_max = ~uint32_t{0});

// The first record at or after `timestamp_ms`; records without a time have `append_timestamp_ms`. The set was
// checked before.
std::optional<uint32_t> FindRecordByTime(std::string_view set, int64_t timestamp_ms, int64_t append_timestamp_ms);

}  // namespace flotilla::partition
