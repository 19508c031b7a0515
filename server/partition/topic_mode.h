// Which appends a partition accepts in each mode of its topic, and the log entry that fences leaders with a stale mode. Pure.
//
// The mode reaches a leader through the metadata, and a restarted node may lead with old metadata. So the log has the mode epoch too: a
// leader writes a newer epoch before its next append, and a leader whose config is older than its log appends nothing.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/partition/batch.h"
#include "server/partition/config.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// An append to a copy, or a barrier; flotilla.v1.CopyAppend has the rules. A call without records has an EmptyBatch. The result's
// `base_offset` is `base_offset`, or the end offset at a barrier.
struct CopyAppend {
  uint32_t mode_epoch = 0;
  Offset expected_end_offset = {};
  Offset base_offset = {};  // at most limits::kGapOffsetsMax above `expected_end_offset`
  int64_t append_timestamp_ms = 0;
  TimestampType timestamp_type = TimestampType::kCreateTime;
  bool barrier = false;
  bool operator==(const CopyAppend&) const = default;
};

inline PreparedBatch EmptyBatch() { return {.records = RecordBuffer(0), .summary = {}}; }

// INVALID_ARGUMENT (field): the numbers contradict each other, or the number of records.
Status ValidateCopyAppend(const CopyAppend& copy, uint32_t records);
// For an append with records. The log's clock never goes back, so a time in the future would stall the expiry of tombstones and
// producers. INVALID_ARGUMENT (field): the append time is more than a day after `now_ms`.
Status CheckCopiedAppendTime(const CopyAppend& copy, int64_t now_ms);

// NO_LEADER: the config is older than the log's mode epoch.
Status CheckModeIsCurrent(const PartitionConfig& config, uint32_t log_mode_epoch);
// For an ordinary write. TOPIC_IS_COPY, TOPIC_READ_ONLY.
Status CheckWritable(const PartitionConfig& config);
// NO_LEADER: the append's epoch is newer than the config's. MODE_CHANGED: it is older, or the topic is not a copy.
Status CheckAcceptsCopyAppend(const PartitionConfig& config, const CopyAppend& copy);
// MODE_CHANGED (expected, actual).
Status ModeEpochMismatch(const CopyAppend& copy, uint32_t topic_mode_epoch);

// The payload of a kControl entry with a mode epoch.
bool IsModeEpochEntry(std::string_view payload);
Bytes EncodeModeEpoch(uint32_t mode_epoch);
// CORRUPT_MESSAGE.
Result<uint32_t> DecodeModeEpoch(std::string_view payload);

}  // namespace flotilla::partition
