// The settings of tiered storage on one node, and what it runs on.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "raft/node/executor.h"
#include "storage/base/clock.h"
#include "storage/base/limits.h"
#include "storage/objects/object_store.h"

namespace flotilla::tier {

// Each upload holds an object in memory.
inline constexpr size_t kUploadsMax = 4;
inline constexpr size_t kDownloadsMax = 16;
// Searches by time, which share the threads of downloads.
inline constexpr size_t kSearchesMax = 4;
// The spare threads keep evictions, deletions and the marker's check going beside busy uploads and downloads.
inline constexpr size_t kWriterThreads = kUploadsMax + 2;
inline constexpr size_t kReaderThreads = kDownloadsMax + kSearchesMax + 1;

struct Options {
  size_t object_bytes = 32 * limits::kMiB;
  size_t block_bytes = limits::kMiB;
  size_t group_size = 128;
  size_t cache_bytes = 256 * limits::kMiB;
  uint64_t upload_bytes_per_second = 200 * limits::kMiB;
  // How long an object outlives its records, for readers that are about to request it.
  Duration delete_delay = std::chrono::minutes(10);
  // A node writes, evicts and deletes only so long after it has read the marker. It reads it three times as often.
  Duration marker_lease = std::chrono::minutes(1);
  // The controller replaces the marker's token so often.
  Duration token_interval = std::chrono::minutes(10);
};

// All of it outlives the work that is posted.
struct Surroundings {
  objects::Store& store;
  raft::Executor& writers;  // kWriterThreads
  raft::Executor& readers;  // kReaderThreads
};

// Runs `work` on `threads`, and then `done` with its result on `executor`.
template <typename Work, typename Done>
void RunJob(raft::Executor& threads, Work work, raft::Executor& executor, Done done) {
  threads.Post([&executor, work = std::move(work), done = std::move(done)]() mutable {
    executor.Post([done = std::move(done), result = work()]() mutable { done(std::move(result)); });
  });
}

}  // namespace flotilla::tier
