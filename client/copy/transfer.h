// The two ends of the engine. One thread at a time calls a Reader or a Writer, and only Poll may block.
//
// A cursor id names one pass over one partition. It is never reused, so a late event of a closed cursor is recognized and dropped.
// Implementations retry transient errors until the cursor is closed, and report each as an event for the operator.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "client/copy/chunk.h"
#include "flotilla/v1/metadata.pb.h"
#include "storage/base/clock.h"

namespace flotilla::copy {

using CursorId = uint64_t;

// Unique in the process, because a reader or a writer may serve one engine after another.
inline CursorId NewCursorId() {
  static std::atomic<CursorId> last{0};
  return ++last;
}

struct ReadFrom {
  TopicKey topic;
  int32_t partition = 0;
  // As CopyInfo.read_since_ms. 0: missed tombstones are not detected.
  int64_t read_since_ms = 0;
  // For a source without append times of its own: no batch gets an earlier one.
  int64_t append_time_min_ms = 0;
  // For such a source: nor one that is further in the past, unless it is the source's own. 0: no limit.
  int64_t append_age_ms_max = 0;
  // For a reader that reconnects without reporting an error: it repeats the check on each new connection. After a lost append, the
  // last record may be at or after the offset of Open.
  std::optional<DivergenceCheck> check = {};
  // A cluster's missing or damaged object is the error OBJECT_DAMAGED, and not a hole.
  bool fails_at_lost_object = false;
};

struct ReadEvent {
  CursorId cursor = 0;
  // Starts exactly where the cursor's previous chunk ended, or at the offset of Open.
  std::optional<Chunk> chunk = {};
  // The source's high watermark, if it is known.
  std::optional<int64_t> source_end_offset = {};
  // Ends the cursor: TRIMMED or a loss (holes.h) with its range, MISSED_TOMBSTONES, or DIVERGED if the offset is beyond the source's end.
  std::optional<v1::CopyHole> hole = {};
  Error error = {};
  bool retrying = false;  // else an error ends the cursor
};

// Reads committed records. It never skips an offset that it has not read: a trimmed range is a hole, not a gap.
class Reader {
 public:
  virtual ~Reader() = default;
  virtual void Open(CursorId cursor, const ReadFrom& from, int64_t offset) = 0;
  virtual void Close(CursorId cursor) = 0;
  // Waits up to `timeout` for an event. Returns about `bytes_max`, and at least one batch if there is one. Partitions take turns. A reader
  // reads ahead by a bounded amount, whatever the number of cursors.
  virtual std::vector<ReadEvent> Poll(size_t bytes_max, Duration timeout) = 0;
};

struct WriteTo {
  TopicKey topic;
  int32_t partition = 0;
  int32_t mode_epoch = 0;  // of a cluster's topic
};

struct WriteEvent {
  CursorId cursor = 0;
  // Without an error: the sink has everything before this offset. It is the end of a chunk, and never decreases.
  int64_t end_offset = 0;
  Error error = {};
  // The sink's end offset is unknown, because an append was lost or another copier is ahead. The cursor has ended, and the engine continues
  // at Writer::EndOffset. Other errors end the cursor for good.
  bool resync = false;
};

class Writer {
 public:
  virtual ~Writer() = default;
  virtual void Open(CursorId cursor, const WriteTo& to) = 0;
  virtual void Close(CursorId cursor) = 0;
  // Asks for the partition's committed end offset, which arrives as a WriteEvent. No chunk of the cursor is in flight.
  virtual void EndOffset(CursorId cursor) = 0;
  // Queues the chunk, which is appended only where the sink ends at its first offset. The engine bounds the chunks in flight.
  virtual void Write(CursorId cursor, Chunk chunk) = 0;
  // Waits up to `timeout` for an event.
  virtual std::vector<WriteEvent> Poll(Duration timeout) = 0;
};

}  // namespace flotilla::copy
