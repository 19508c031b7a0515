// The records of one fetch, decompressed and indexed for queues. Pure, any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/fetched_batch.h"

namespace flotilla::broker {

struct IndexedRecord {
  Offset offset;
  std::string_view bytes;  // a serialized v1::Record
  int64_t append_timestamp_ms = 0;
  uint64_t key_hash = 0;
  int64_t not_before_ms = 0;
};

// Whose dead letter a record is, and the position of its original.
struct RecordOrigin {
  std::string queue;
  std::string topic;
  uint32_t partition = 0;
  Offset offset;
};

// All committed records of a partition in [first, end). Other offsets in the range are aborted or compacted.
struct RecordRange {
  std::string topic;
  Offset first;
  Offset end;
  // The range has only the dead letters, each as its original record, and one origin for each.
  bool dead_letters = false;
  Offset compaction_point = {};  // the missing offsets before it may be compacted
  std::vector<IndexedRecord> records = {};
  std::vector<RecordOrigin> origins = {};
  std::map<Offset, std::string> errors = {};   // of the records with an invalid `flotilla-not-before`
  std::map<Offset, std::string> letters = {};  // the source topics of dead letters that were written to this topic, if not `dead_letters`
  std::vector<Bytes> buffers = {};             // they own the records' bytes
  size_t memory_bytes = 0;

  // The index of the first record at or after `offset`.
  size_t LowerBound(Offset offset) const;
  std::optional<size_t> IndexOf(Offset offset) const;
};

size_t UncompressedBytes(const std::vector<partition::FetchedBatch>& batches);
// Fills `range`, whose first five fields are set. Lowers its end if the batches are too large after decompression. DATA_LOSS.
Result<RecordRange> IndexBatches(RecordRange range, std::vector<partition::FetchedBatch> batches);

}  // namespace flotilla::broker
