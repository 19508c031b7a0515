// Where the time of a write goes in the store. The stages follow each other, so their sum is the time from Submit to OnWritten.
#pragma once

#include "storage/base/duration_histogram.h"

namespace flotilla::storage {

template <typename Histogram>
struct WriteStagesOf {
  Histogram queue;    // of each task: until its batch is built and the previous batch is synced
  Histogram write;    // of each batch: into the WAL, with the creation of a new WAL file and RocksDB's write stalls
  Histogram sync;     // of each batch: fdatasync
  Histogram publish;  // of each batch: the memtables, the evidence, and the wait for the previous batch's
};
using WriteStages = WriteStagesOf<DurationCounts>;

}  // namespace flotilla::storage
