// What a topic's config says to its partitions, and what the broker says to all of them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "raft/core/raft_core.h"
#include "server/partition/batch.h"
#include "server/partition/limits.h"
#include "server/partition/producer_state.h"
#include "storage/tier/format.h"

namespace flotilla::partition {

// Which writes a topic accepts, with the numbers of flotilla.v1.TopicMode.
enum class TopicMode : uint8_t { kWritable = 1, kReadOnly = 2, kCopy = 3 };

// Of a topic whose setting `tiering` is on or paused.
struct TieringConfig {
  bool paused = false;  // no uploads and no evictions
  // Uploaded records are evicted when they are so old, or while the local log is larger than this. Negative: no limit.
  int64_t local_retention_ms = -1;
  int64_t local_retention_bytes = -1;
  int64_t upload_interval_ms = 0;
  tier::TopicDescription topic = {};
  bool stores_description = false;
  std::string holes = {};  // as in tier::StoredDescription
};

// Of the topic; may change while the partition runs. Only the leader looks at it, so replicas may learn of a
// change at different times.
struct PartitionConfig {
  // One record, uncompressed.
  size_t record_bytes_max = limits::kRecordBytesDefault;
  // One batch as sent.
  size_t batch_bytes_max = kBatchRecordsBytesMax;
  TimestampType timestamp_type = TimestampType::kCreateTime;
  int64_t timestamp_ahead_ms_max = limits::kTimestampAheadMillisDefault;
  int64_t timestamp_behind_ms_max = -1;  // negative: no limit
  // It keeps the newest record of each key, and lets go of the others.
  bool keeps_keys = false;
  // How often that has changed since the topic was made. The leader writes each change into the log (key_mode.h).
  uint32_t key_epoch = 0;
  // How cleanings write: see CompactedHeader and CompactionStep. Older programs read none of the three.
  bool rows_stay = false;
  Codec compression = Codec::kNone;
  bool compacts_in_segments = false;
  // A search by time also returns the timestamp that it found. Older nodes do not know that field.
  bool returns_found_timestamps = true;
  // Compaction keeps a tombstone that is the last record, as in Kafka: some consumers read until they get that offset.
  bool keeps_last_record = false;
  // A deletion stays so long behind the clean point.
  int64_t tombstone_retention_ms = 24 * 60 * 60 * 1000;
  // A record replaces older ones no sooner than the first, and no later than the second. Negative: no limit.
  int64_t compaction_lag_ms_min = 0;
  int64_t compaction_lag_ms_max = -1;
  // Records go when they are so old, and the oldest ones while the log takes more than so much. Negative: for ever, without a limit.
  int64_t retention_ms = -1;
  int64_t retention_bytes = -1;
  // The topic accepts transactions, and refuses conditions on keys. It never changes back. Markers are written regardless.
  bool transactions = false;
  // The topic was deleted and may come back: nobody reads, writes or trims meanwhile.
  bool shelved = false;
  // A topic of the cluster itself. Readers in groups depend on it, so it may use the disk's reserve.
  bool vital = false;
  TopicMode mode = TopicMode::kWritable;
  // Grows with each change of the mode; 0: it was never set. The leader writes a newer epoch into the log before its next append. A
  // leader whose log has a newer epoch than this has stale metadata, and rejects every append with NO_LEADER.
  uint32_t mode_epoch = 0;
  // Null: off. This only starts and stops work. The manifest decides where records are read.
  std::shared_ptr<const TieringConfig> tiering = {};

  // Whether keys were kept at the first entry of the log. Never changes.
  bool began_with_keys() const { return keeps_keys == (key_epoch % 2 == 0); }
};

// Of the broker; fixed.
struct PartitionOptions {
  ProducerLimits producers;  // the same on every replica, see producer_state.h
  size_t checkpoint_bytes = limits::kCheckpointBytes;
  uint64_t checkpoint_entries = limits::kCheckpointEntries;
  size_t produce_calls_max = limits::kProduceCallsMax;
  uint64_t join_behind_entries = limits::kJoinBehindEntries;
  size_t fetch_calls_max = limits::kFetchCallsMax;
  // A leader that lost its place waits so long to learn what became of proposals, then answers
  // OUTCOME_UNKNOWN.
  raft::Tick outcome_ticks = 40;
  // A cut of the log that could not be made is tried again after so long.
  raft::Tick cut_retry_ticks = 100;
  size_t compaction_bytes = limits::kCompactionBytes;
  size_t compaction_step_records = limits::kCompactionStepRecords;
  size_t compacted_entry_bytes = limits::kCompactedEntryBytes;
  uint64_t segment_bytes = limits::kSegmentBytes;
  size_t offset_map_offsets_max = limits::kOffsetMapOffsetsMax;
  size_t lagging_keys_bytes_max = limits::kLaggingKeysBytesMax;
  // Where little is written, time lets cleanings begin: see compactor.h.
  int64_t compaction_pause_ms = 60 * 1000;
};

}  // namespace flotilla::partition
