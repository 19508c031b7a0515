// Splits batches for consumers that cannot receive them whole. A batch is split at record boundaries, and each part is a valid batch.
//
//   OpenBatches open(64 * kMiB);                                                       // one per node
//   Result<OpenBatch> opened = open.Open("orders/2", batch, now);
//   Result<FetchedBatch> part = opened->Part(batch, 17, opened->Fit(17, 1000).records);  // from its record 17 on, up to 1,000 bytes
//
// A reader fetches one part after the other and opens the batch each time. A bounded cache of opened batches makes that cost little more
// than reading the batch once, however small the parts are.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>

#include "server/partition/fetch.h"
#include "server/partition/record_set.h"
#include "storage/base/bytes.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"

namespace flotilla::partition {

// The uncompressed records of a batch.
class OpenBatch {
 public:
  // `compressed`: `records` is a decompressed copy, not the log's memory.
  OpenBatch(Bytes records, bool compressed)
      : records_(std::move(records)), compressed_(compressed), marks_(std::make_shared<RecordMarks>(records_.view())) {}

  // The records from number `first` on that take no more than `bytes_max`.
  RecordRun Fit(uint32_t first, size_t bytes_max, uint32_t records_max = ~uint32_t{0}) const {
    return FitRecords(From(first), bytes_max, records_max);
  }
  // `count` records from number `first` on, as a batch without codec. Shares the log's memory; what was decompressed is copied, so that
  // a small part does not hold a large batch. DATA_LOSS: they are not the records that were appended.
  Result<FetchedBatch> Part(const FetchedBatch& batch, uint32_t first, uint32_t count) const;

 private:
  friend class OpenBatches;
  std::string_view From(uint32_t first) const { return records_.view().substr(marks_->Find(records_.view(), first)); }

  Bytes records_;
  bool compressed_;
  std::shared_ptr<const RecordMarks> marks_;
};

// A cache of recently opened batches. Any thread; batches are decompressed outside of the lock.
class OpenBatches {
 public:
  explicit OpenBatches(size_t bytes_max) : bytes_max_(bytes_max) {}

  // `partition` is any string that identifies the partition. DATA_LOSS, as DecompressBatch.
  Result<OpenBatch> Open(const std::string& partition, const FetchedBatch& batch, MonotonicTime now) FLOTILLA_EXCLUDES(mutex_);
  // Evicts the batches that were last used before `since`.
  void Expire(MonotonicTime since) FLOTILLA_EXCLUDES(mutex_);
  // The memory that the cache holds.
  size_t bytes() const FLOTILLA_EXCLUDES(mutex_);

 private:
  // Identifies a batch by position and content.
  struct Name {
    std::string partition;
    Offset base_offset;
    Term leader_epoch;
    uint32_t crc32c = 0;
    bool operator==(const Name&) const = default;
  };
  struct Row {
    Name name;
    OpenBatch batch;  // without its records if the batch is stored uncompressed
    size_t bytes = 0;
    MonotonicTime used;
  };
  void Keep(Row row) FLOTILLA_EXCLUDES(mutex_);

  const size_t bytes_max_;
  mutable Mutex mutex_;
  std::list<Row> rows_ FLOTILLA_GUARDED_BY(mutex_);  // most recently used first
  size_t bytes_ FLOTILLA_GUARDED_BY(mutex_) = 0;
};

}  // namespace flotilla::partition
