// Moves chunks from a Reader to a Writer, in bounded memory and at a limited rate.
//
//   Engine engine(*reader, *writer, clock, {});
//   const JobId job = engine.Start({.from = {.topic = origin}, .to = {.topic = copy, .mode_epoch = 1}, .stop_offset = 500});
//   while (engine.Progress(job).state == JobState::kRunning) engine.Step();
//
// The engine stores nothing: a job starts at the sink's end offset. It never passes a hole by itself. The job stops, and the caller
// records the hole and starts another job with `skip_to_offset`.
//
// One thread calls Step, and only Step uses the reader and the writer. Any thread calls the rest.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "client/copy/transfer.h"

namespace flotilla::copy {

using JobId = uint64_t;

// The copying of one partition.
struct Job {
  ReadFrom from;
  WriteTo to;
  // A recorded hole. If the sink ends inside this range, the rest of the range is written as a gap, without reading it. A sink that ends
  // before the range has lost records, which are read again.
  int64_t skip_from_offset = 0;
  int64_t skip_to_offset = 0;
  // The job is done once the sink ends here or later; it writes nothing beyond. Absent: it follows the source.
  std::optional<int64_t> stop_offset = {};
  // Absent: the source never changes.
  std::optional<DivergenceCheck> check = {};
};

enum class JobState : uint8_t { kRunning, kDone, kHole, kFailed };

struct JobProgress {
  JobState state = JobState::kRunning;
  std::optional<int64_t> end_offset = {};         // acknowledged by the sink; absent until the sink has responded
  std::optional<int64_t> source_end_offset = {};  // the latest high watermark that the reader reported
  bool checked = false;                           // no DivergenceCheck is due
  int64_t append_timestamp_ms = 0;                // of the last acknowledged batch; 0: none yet
  uint64_t records = 0;                           // acknowledged in this job
  uint64_t bytes = 0;                             // the same, as stored
  v1::CopyHole hole = {};                         // with kHole; everything before it is acknowledged
  Error error = {};                               // with kFailed; with kRunning, the transient error since the last progress
};

struct EngineOptions {
  // Chunks that are read and not acknowledged. One batch may exceed it.
  size_t in_flight_bytes_max = size_t{64} << 20;
  // 0: no limit.
  uint64_t bytes_per_second = 0;
};

class Engine {
 public:
  // All three outlive the engine.
  Engine(Reader& reader, Writer& writer, const Clock& clock, const EngineOptions& options);
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  JobId Start(Job job);
  // Forgets the job. Its chunks in flight may still be appended.
  void Remove(JobId job);
  // Of a job that was started and not removed.
  JobProgress Progress(JobId job) const;

  // Moves what is ready. Waits a few milliseconds if nothing is, so a caller just loops.
  void Step();

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace flotilla::copy
