// Limits of a partition, each with its reason; what a topic may change stands in config.h.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/base/limits.h"

namespace flotilla::partition::limits {

using flotilla::limits::kEntryPayloadBytesMax;
using flotilla::limits::kEntryRecordsMax;
using flotilla::limits::kKiB;
using flotilla::limits::kMiB;

// --- Records

// The largest record that a topic may allow. Above about 8 MiB only compressed batches can hold one.
inline constexpr size_t kRecordBytesMax = 32 * kMiB;
inline constexpr size_t kRecordBytesDefault = kMiB;
// Headers of one record: a consumer makes an object of each.
inline constexpr uint32_t kRecordHeadersMax = 1000;
// What a compressed batch may grow to: the memory that one call costs whoever decompresses it.
inline constexpr size_t kUncompressedBytesMax = 32 * kMiB;
// A record's own time may be this far ahead of the broker's clock: further, and retention by time would keep
// it for ever.
inline constexpr int64_t kTimestampAheadMillisDefault = 60 * 60 * 1000;

// --- Idempotent producers

// Kafka's sequence numbers wrap to 0 here.
inline constexpr uint64_t kSequenceWrap = uint64_t{1} << 31;
// Producers that one partition remembers. At the limit the one that was silent longest is forgotten.
inline constexpr size_t kProducersMax = 4096;
// A producer that was silent for so long is forgotten, by the append times in the log: longer than anybody
// goes on retrying.
inline constexpr int64_t kProducerIdleMillisMax = 24 * 60 * 60 * 1000;
// But not the last so many that wrote. Append times are the leader's wall clock, and one that is a day ahead for a moment would have
// all of them forgotten that are at work. Some 40 KB.
inline constexpr size_t kProducersKept = 256;
// Runs of batches remembered per producer. A run is as many batches as followed each other in the log without
// another's between them; so this many batches at the least, and any number when a producer is alone.
inline constexpr size_t kRunsPerProducerMax = 16;

// --- Transactions

// Open in one partition. Each is in every checkpoint, and keeps its producer from being forgotten.
inline constexpr size_t kOpenTransactionsMax = 1000;
// Markers that share one control entry.
inline constexpr size_t kMarkersPerEntryMax = 1000;
// Rows of aborted transactions that are deleted with one checkpoint: about 1 MiB. One trim can pass any number of them.
inline constexpr size_t kAbortedRowDeletesMax = 32 * kKiB;
// A fetch that finds only aborted batches responds after it has read this much, so that its work is bounded.
inline constexpr size_t kAbortedSkipBytesMax = 4 * kMiB;
// It reads in steps of at least this size, however little it asked for.
inline constexpr size_t kAbortedSkipReadBytes = 256 * kKiB;

// --- Batches without a producer id

// Chains of them that are remembered, see append_chains.h: up to twice so many, 1.6 MB when as many streams write to one partition. One
// that is forgotten costs its sender a round trip, with each batch if more streams than these write at once.
inline constexpr size_t kChainsRemembered = 16 * 1024;

// Those up to this size are joined into entries of up to that one, while so many entries of the partition wait for their commit.
inline constexpr size_t kJoinableBytesMax = 8 * kKiB;
inline constexpr size_t kJoinedBytesMax = 64 * kKiB;
inline constexpr uint64_t kJoinBehindEntries = 2;

// --- Checkpoints: how much of the log a restart reads again

// A checkpoint is written when so much was applied since the last one; a large state waits until writing it
// costs no more than a 32nd of what was applied.
inline constexpr size_t kCheckpointBytes = kMiB;
inline constexpr uint64_t kCheckpointEntries = 4096;
inline constexpr size_t kCheckpointShare = 32;

// --- Topics that keep the newest record of each key

// A key is the name of a row, and many of them are in memory.
inline constexpr size_t kKeyBytesMax = 16 * kKiB;
// Rows of keys are written when so much of them is in memory. With 10,000 such partitions on a node that is 625 MiB.
inline constexpr size_t kKeyRowsBytes = 64 * kKiB;
// Of one time: what is applied at a time may have a million records.
inline constexpr size_t kKeyRowsBytesMax = 2 * kMiB;
// Bytes of new records from which on a partition is cleaned, if it does not keep more than that.
inline constexpr size_t kCompactionBytes = kMiB;
// One step of a cleaning: what it writes, reads and looks up at most. Small enough that producers do not wait for it.
inline constexpr size_t kCompactionStepBytes = 512 * kKiB;
inline constexpr size_t kCompactionReadBytes = 4 * kMiB;
inline constexpr size_t kCompactionStepRecords = 8 * 1024;
// A step is written as entries of this size: a lookup reads one of them whole.
inline constexpr size_t kCompactedEntryBytes = 32 * kKiB;
// A cleaning gives room back after each segment of this size. On a disk that is nearly full they are smaller.
inline constexpr uint64_t kSegmentBytes = 256 * kMiB;
// Offsets of newest records that a cleaning has in memory, 4 bytes each (offset_map.h).
inline constexpr size_t kOffsetMapOffsetsMax = 8 * 1024 * 1024;
// For the keys that were written again within a minimum compaction lag: about 150,000 short ones (lagging_keys.h).
inline constexpr size_t kLaggingKeysBytesMax = 16 * kMiB;
// Records in one answer to who reads by key: every stub receives it.
inline constexpr size_t kKeyAnswerBytesMax = 2 * kMiB + 512 * kKiB;
// Partitions of a node that are cleaned at a time: each has up to 40 MiB in memory.
inline constexpr size_t kCompactionsMax = 2;

// --- Calls

// Produce calls of one partition that wait for their answer.
inline constexpr size_t kProduceCallsMax = 64 * 1024;
// Fetches of one partition that wait for records or for the disk.
inline constexpr size_t kFetchCallsMax = 16 * 1024;
// What one fetch returns at most, whatever it asks for; the first batch is returned even if it is larger.
inline constexpr size_t kFetchBytesMax = 8 * kMiB;
// Places of sequential readers that are remembered: offset -> entry.
inline constexpr size_t kReaderPlacesMax = 256;

static_assert(kRunsPerProducerMax >= 5, "five batches in flight are promised");
static_assert(kOpenTransactionsMax < kProducersMax, "some producer can always be forgotten");
static_assert(kRecordBytesDefault <= kEntryPayloadBytesMax);
static_assert(kKeyRowsBytesMax + kEntryPayloadBytesMax < flotilla::limits::kStateWriteBytesMax, "rows of one time go into one write");
static_assert(kRecordBytesMax <= kUncompressedBytesMax);

}  // namespace flotilla::partition::limits
