// The unit of copying: a range of offsets of one partition, with all its committed records.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/compression.h"
#include "client/cpp/error.h"
#include "storage/base/bytes.h"

namespace flotilla::copy {

using client::Error;
using client::Result;

// A topic at a source or a sink. With an id, another topic of the same name is never read or written instead.
struct TopicKey {
  std::string name;
  std::string id;  // empty: Kafka reports none
  auto operator<=>(const TopicKey&) const = default;
};

// Records with consecutive offsets, as the source stores them. Producer and transaction ids are not copied.
struct Batch {
  int64_t base_offset = 0;
  int32_t record_count = 0;  // at least 1
  int64_t append_timestamp_ms = 0;
  bool append_time = false;  // the records' timestamp is `append_timestamp_ms`
  client::Codec codec = client::Codec::kNone;
  size_t uncompressed_bytes = 0;  // with a codec
  uint32_t crc32c = 0;            // of `content`; the sink verifies it
  Bytes content = {};             // a serialized RecordSet, or one frame of it

  int64_t end_offset() const { return base_offset + record_count; }
};

// The offsets [first_offset, end_offset), at least one. An offset outside the batches has no committed record at the source.
struct Chunk {
  int64_t first_offset = 0;
  int64_t end_offset = 0;
  std::vector<Batch> batches = {};  // ascending, and inside the range; may be empty
};

// Identifies a record that was copied, so that another record at its offset is recognized.
struct RecordMark {
  int64_t offset = 0;
  int64_t append_timestamp_ms = 0;
  uint32_t crc32c = 0;  // of the serialized record; 0 where only the append time is compared
};

// A source that has lost records reuses their offsets. So whoever starts or resumes reading first compares the last record that was copied
// with the source's, and stops at a DIVERGED hole if they differ.
struct DivergenceCheck {
  bool by_content = false;                     // else by append time
  bool compacted = false;                      // a record that the source lacks proves nothing
  std::optional<RecordMark> last_record = {};  // absent: the sink has none

  // `chunk` starts at the offset of the last record.
  bool Matches(const Chunk& chunk) const;
  // `chunk` has been copied.
  void Advance(const Chunk& chunk);
};

// The bytes of its batches, and a fixed overhead for each.
size_t MemoryBytes(const Chunk& chunk);

// The serialized RecordSet. CORRUPT_MESSAGE.
Result<Bytes> OpenBatch(const Batch& batch);
// Of the record at `offset`, which is in `batch`, as protobuf's library serializes it. 0: it is malformed.
uint32_t RecordChecksum(const Batch& batch, int64_t offset);

// The records of `batch` in [first_offset, end_offset), at least one. Opens the batch only if it must be cut. CORRUPT_MESSAGE.
Result<Batch> SliceBatch(const Batch& batch, int64_t first_offset, int64_t end_offset);
// The chunk [first_offset, end_offset), with those records of `chunk` that are in this range. CORRUPT_MESSAGE.
Result<Chunk> SliceChunk(Chunk chunk, int64_t first_offset, int64_t end_offset);

// `batch` with the serialized RecordSet `records` as its content, and their CRC. They are compressed if that makes them smaller.
Batch WithRecords(Batch batch, const Bytes& records, client::Codec codec);

}  // namespace flotilla::copy
