// Where the time of a write goes in the store. The stages follow each other, so their sum is the time from Submit to OnWritten.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>

#include "storage/base/clock.h"
#include "storage/log/log_store.h"

namespace flotilla::storage {

struct StageCounts {
  SyncTimes counts{};  // in the buckets of SyncBucket
  uint64_t nanos_total = 0;
};

template <typename Histogram>
struct WriteStagesOf {
  Histogram queue;    // of each task: until its batch is built and the previous batch is synced
  Histogram write;    // of each batch: into the WAL, with the creation of a new WAL file and RocksDB's write stalls
  Histogram sync;     // of each batch: fdatasync
  Histogram publish;  // of each batch: the memtables, the evidence, and the wait for the previous batch's
};
using WriteStages = WriteStagesOf<StageCounts>;

// Any thread.
class StageHistogram {
 public:
  void Add(Duration time) {
    const auto nanos = static_cast<uint64_t>(std::max(time, Duration::zero()).count());
    counts_.at(SyncBucket(nanos)).fetch_add(1, std::memory_order_relaxed);
    nanos_total_.fetch_add(nanos, std::memory_order_relaxed);
  }
  StageCounts Read() const {
    StageCounts read{.nanos_total = nanos_total_.load(std::memory_order_relaxed)};
    std::ranges::copy(counts_, read.counts.begin());
    return read;
  }

 private:
  std::array<std::atomic<uint64_t>, std::tuple_size_v<SyncTimes>> counts_{};
  std::atomic<uint64_t> nanos_total_{0};
};

}  // namespace flotilla::storage
