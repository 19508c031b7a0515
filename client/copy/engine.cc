#include "client/copy/engine.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "storage/base/mutex.h"
#include "storage/base/random.h"

namespace flotilla::copy {
namespace {

constexpr Duration kEngineIdleWait = std::chrono::milliseconds(5);
constexpr Duration kEngineBackoffMin = std::chrono::milliseconds(20);
constexpr Duration kEngineBackoffMax = std::chrono::seconds(1);
// Small enough that the writer sends one read while the reader receives the next.
constexpr size_t kEngineReadBytesMax = size_t{1} << 20;
// A rate limit allows a burst of this fraction of a second.
constexpr int kEngineBurstsPerSecond = 10;

struct ChunkInFlight {
  int64_t first_offset = 0;
  int64_t end_offset = 0;
  size_t memory_bytes = 0;
  uint64_t records = 0;
  uint64_t bytes = 0;
  int64_t append_timestamp_ms = 0;  // of its last batch; 0: it has none
};

ChunkInFlight SummarizeChunk(const Chunk& chunk) {
  ChunkInFlight summary{.first_offset = chunk.first_offset, .end_offset = chunk.end_offset, .memory_bytes = MemoryBytes(chunk)};
  for (const Batch& batch : chunk.batches) {
    summary.records += static_cast<uint64_t>(batch.record_count);
    summary.bytes += batch.content.size();
    summary.append_timestamp_ms = batch.append_timestamp_ms;
  }
  return summary;
}

}  // namespace

class Engine::Impl {
 public:
  Impl(Reader& reader, Writer& writer, const Clock& clock, const EngineOptions& options)
      : reader_(reader),
        writer_(writer),
        clock_(clock),
        options_(options),
        random_(static_cast<uint64_t>(clock.Now().time_since_epoch().count())),
        read_at_(clock.Now()) {}
  ~Impl() {
    for (auto& [id, run] : runs_) CloseCursor(run);
  }

  JobId Start(Job job) {
    const MutexLock lock(mutex_);
    const JobId id = ++last_job_;
    published_[id] = {};
    started_.emplace(id, std::move(job));
    return id;
  }

  void Remove(JobId id) {
    const MutexLock lock(mutex_);
    published_.erase(id);
    if (started_.erase(id) == 0) removed_.push_back(id);
  }

  JobProgress Progress(JobId id) const {
    const MutexLock lock(mutex_);
    return published_.at(id);
  }

  void Step() {
    ApplyStartsAndRemovals();
    ResyncDueJobs();
    const size_t budget = ReadBudget();
    if (budget > 0) {
      for (ReadEvent& event : reader_.Poll(budget, kEngineIdleWait)) OnRead(std::move(event));
    }
    for (const WriteEvent& event : writer_.Poll(budget > 0 ? Duration::zero() : kEngineIdleWait)) OnWrite(event);
  }

 private:
  enum class Stage : uint8_t {
    kBackoff,         // it has no cursor
    kLocating,        // waits for the sink's end offset
    kChecking,        // the probe reads the last copied record
    kCopying,         // the reader's cursor is open
    kDraining,        // the reader has stopped; waits for the chunks in flight
    kConfirmingHole,  // waits for the sink's end offset, because another copier may have had the records
  };

  // A running job.
  struct Run {
    JobId id = 0;
    Job job = {};
    JobProgress progress = {};
    Stage stage = Stage::kBackoff;
    CursorId cursor = 0;  // the same at the reader and the writer
    CursorId probe = 0;   // at the reader only
    int64_t read_offset = 0;
    std::deque<ChunkInFlight> in_flight = {};
    std::deque<ChunkInFlight> in_doubt = {};  // were in flight when the last cursor ended
    // Why the reader has stopped. With none of these, it has reached the stop offset.
    std::optional<v1::CopyHole> hole = {};
    Error read_error = {};
    bool interrupted = false;
    Duration backoff = kEngineBackoffMin;

    int64_t stop_offset() const { return job.stop_offset.value_or(std::numeric_limits<int64_t>::max()); }
  };

  void ApplyStartsAndRemovals() {
    std::map<JobId, Job> started;
    std::vector<JobId> removed;
    {
      const MutexLock lock(mutex_);
      started.swap(started_);
      removed.swap(removed_);
    }
    for (const JobId id : removed) {
      const auto run = runs_.find(id);
      if (run == runs_.end()) continue;
      CloseCursor(run->second);
      runs_.erase(run);
    }
    for (auto& [id, job] : started) OpenCursor(runs_.emplace(id, Run{.id = id, .job = std::move(job)}).first->second);
  }

  void ResyncDueJobs() {
    const MonotonicTime now = clock_.Now();
    while (!resyncs_.empty() && resyncs_.begin()->first <= now) {
      const auto run = runs_.find(resyncs_.begin()->second);
      resyncs_.erase(resyncs_.begin());
      if (run != runs_.end()) OpenCursor(run->second);
    }
  }

  // How many bytes may be read now.
  size_t ReadBudget() const {
    if (reading_ == 0 || in_flight_bytes_ >= options_.in_flight_bytes_max) return 0;
    const size_t free_bytes = std::min(options_.in_flight_bytes_max - in_flight_bytes_, kEngineReadBytesMax);
    if (options_.bytes_per_second == 0) return free_bytes;
    if (clock_.Now() < read_at_) return 0;
    return std::clamp<size_t>(options_.bytes_per_second / kEngineBurstsPerSecond, 1, free_bytes);
  }

  void ChargeRateLimit(uint64_t bytes) {
    if (options_.bytes_per_second == 0) return;
    const std::chrono::duration<double> cost(static_cast<double>(bytes) / static_cast<double>(options_.bytes_per_second));
    const Duration burst = Duration(std::chrono::seconds(1)) / kEngineBurstsPerSecond;
    read_at_ = std::max(read_at_, clock_.Now() - burst) + std::chrono::duration_cast<Duration>(cost);
  }

  // --- Cursors

  void OpenCursor(Run& run) {
    run.cursor = NewCursorId();
    run.stage = Stage::kLocating;
    by_cursor_[run.cursor] = &run;
    writer_.Open(run.cursor, run.job.to);
    writer_.EndOffset(run.cursor);
  }

  void CloseCursor(Run& run) {
    if (run.stage == Stage::kBackoff) return;
    StopReading(run);
    writer_.Close(run.cursor);
    by_cursor_.erase(run.cursor);
    for (const ChunkInFlight& chunk : run.in_flight) in_flight_bytes_ -= chunk.memory_bytes;
    if (!run.in_flight.empty()) run.in_doubt = std::exchange(run.in_flight, {});
    run.hole.reset();
    run.read_error = {};
    run.interrupted = false;
    run.stage = Stage::kBackoff;
  }

  void StopReading(Run& run) {
    if (run.stage != Stage::kCopying && run.stage != Stage::kChecking) return;
    reader_.Close(run.stage == Stage::kCopying ? run.cursor : run.probe);
    by_cursor_.erase(std::exchange(run.probe, 0));
    --reading_;
    run.stage = Stage::kDraining;
  }

  // The jitter keeps two copiers from colliding again.
  void Resync(Run& run) {
    CloseCursor(run);
    const auto half = static_cast<uint64_t>(run.backoff.count() / 2);
    resyncs_.emplace(clock_.Now() + Duration(static_cast<int64_t>(random_.Between(half, 2 * half))), run.id);
    run.backoff = std::min(2 * run.backoff, kEngineBackoffMax);
  }

  // --- The writer's events

  void OnWrite(const WriteEvent& event) {
    const auto found = by_cursor_.find(event.cursor);
    if (found == by_cursor_.end()) return;
    Run& run = *found->second;
    if (event.resync) {
      run.progress.error = event.error;
      Resync(run);
    } else if (!event.error.ok()) {
      run.progress.state = JobState::kFailed;
      run.progress.error = event.error;
    } else if (run.stage == Stage::kLocating) {
      OnLocated(run, event.end_offset);
    } else if (run.stage == Stage::kConfirmingHole) {
      OnHoleChecked(run, event.end_offset);
    } else {
      OnAcknowledged(run, event.end_offset);
    }
    Publish(run);
  }

  void OnLocated(Run& run, int64_t end_offset) {
    if (end_offset > run.progress.end_offset.value_or(end_offset)) run.progress.error = {};
    run.progress.end_offset = run.read_offset = end_offset;
    for (const ChunkInFlight& chunk : std::exchange(run.in_doubt, {})) {
      if (chunk.first_offset < end_offset) HoldAppendTime(run, chunk);
      if (chunk.end_offset <= end_offset) CountAcknowledged(run, chunk);
    }
    if (!run.job.check || !run.job.check->last_record) return StartCopying(run);
    run.probe = NewCursorId();
    by_cursor_[run.probe] = &run;
    reader_.Open(run.probe, {.topic = run.job.from.topic, .partition = run.job.from.partition}, run.job.check->last_record->offset);
    ++reading_;
    run.stage = Stage::kChecking;
  }

  void StartCopying(Run& run) {
    run.progress.checked = true;
    run.stage = Stage::kDraining;
    const int64_t end_offset = run.read_offset;
    const int64_t skip_to = std::min(run.job.skip_to_offset, run.stop_offset());
    if (run.job.skip_from_offset <= end_offset && end_offset < skip_to) Write(run, {.first_offset = end_offset, .end_offset = skip_to});
    if (run.read_offset >= run.stop_offset()) return FinishIfDrained(run);
    run.job.from.check = run.job.check;
    reader_.Open(run.cursor, run.job.from, run.read_offset);
    ++reading_;
    run.stage = Stage::kCopying;
  }

  void OnAcknowledged(Run& run, int64_t end_offset) {
    for (; !run.in_flight.empty() && run.in_flight.front().end_offset <= end_offset; run.in_flight.pop_front()) {
      in_flight_bytes_ -= run.in_flight.front().memory_bytes;
      HoldAppendTime(run, run.in_flight.front());
      CountAcknowledged(run, run.in_flight.front());
    }
    run.progress.end_offset = end_offset;
    run.progress.error = {};
    run.backoff = kEngineBackoffMin;
    FinishIfDrained(run);
  }

  void OnHoleChecked(Run& run, int64_t end_offset) {
    if (end_offset > run.read_offset) return Resync(run);
    run.progress.state = JobState::kHole;
    run.progress.hole = *run.hole;
    run.progress.error = {};
    if (run.progress.hole.time_ms() == 0) run.progress.hole.set_time_ms(clock_.WallMillis());
  }

  static void HoldAppendTime(Run& run, const ChunkInFlight& chunk) {
    run.job.from.append_time_min_ms = std::max(run.job.from.append_time_min_ms, chunk.append_timestamp_ms);
  }

  static void CountAcknowledged(Run& run, const ChunkInFlight& chunk) {
    run.progress.records += chunk.records;
    run.progress.bytes += chunk.bytes;
    if (chunk.records > 0) run.progress.append_timestamp_ms = chunk.append_timestamp_ms;
  }

  // --- The reader's events

  void OnRead(ReadEvent event) {
    const auto found = by_cursor_.find(event.cursor);
    if (found == by_cursor_.end()) return;
    Run& run = *found->second;
    if (event.cursor != run.probe && run.stage != Stage::kCopying) return;
    if (event.source_end_offset) run.progress.source_end_offset = event.source_end_offset;
    if (event.retrying) run.progress.error = event.error;
    run.stage == Stage::kChecking ? OnProbeRead(run, event) : OnCopyRead(run, std::move(event));
    Publish(run);
  }

  // A record that was trimmed proves nothing.
  void OnProbeRead(Run& run, const ReadEvent& event) {
    if (!event.chunk && !event.hole && (event.error.ok() || event.retrying)) return;
    StopReading(run);
    if (event.chunk ? !run.job.check->Matches(*event.chunk) : event.hole && event.hole->kind() == v1::COPY_HOLE_KIND_DIVERGED) {
      run.progress.state = JobState::kHole;
      run.progress.hole.set_kind(v1::COPY_HOLE_KIND_DIVERGED);
      run.progress.hole.set_partition(run.job.from.partition);
      run.progress.hole.set_time_ms(clock_.WallMillis());
      run.progress.error = {};
    } else if (!event.error.ok() && !event.retrying) {
      run.progress.state = JobState::kFailed;
      run.progress.error = event.error;
    } else {
      StartCopying(run);
    }
  }

  void OnCopyRead(Run& run, ReadEvent event) {
    // An idle job makes no progress that would clear its error.
    if (event.error.ok() && !event.chunk && run.in_flight.empty()) {
      run.progress.error = {};
      run.backoff = kEngineBackoffMin;
    }

    if (event.chunk) run.read_error = Forward(run, *std::move(event.chunk));
    const bool complete = run.read_offset >= run.stop_offset();
    if (!complete && run.read_error.ok()) {
      run.hole = std::move(event.hole);
      if (!event.retrying) run.read_error = event.error;
      run.interrupted = event.retrying && run.job.check && run.job.check->last_record;
    }
    if (run.interrupted) run.progress.checked = false;
    if (complete || run.hole || run.interrupted || !run.read_error.ok()) StopReading(run);
    FinishIfDrained(run);
  }

  Error Forward(Run& run, Chunk chunk) {
    // A reader's mistake must not become a gap.
    if (chunk.first_offset != run.read_offset || chunk.end_offset <= chunk.first_offset) {
      return Error(client::ErrorCode::kInternal, "INTERNAL", client::Retry::kNever,
                   "the source returned the offsets from " + std::to_string(chunk.first_offset) + " up to " +
                       std::to_string(chunk.end_offset) + ", and the next offset is " + std::to_string(run.read_offset));
    }
    const int64_t end_offset = std::min(chunk.end_offset, run.stop_offset());
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(Chunk slice, SliceChunk(std::move(chunk), run.read_offset, end_offset));
    if (run.job.check) run.job.check->Advance(slice);
    Write(run, std::move(slice));
    return {};
  }

  void Write(Run& run, Chunk chunk) {
    const ChunkInFlight& summary = run.in_flight.emplace_back(SummarizeChunk(chunk));
    in_flight_bytes_ += summary.memory_bytes;
    ChargeRateLimit(summary.bytes);
    run.read_offset = chunk.end_offset;
    writer_.Write(run.cursor, std::move(chunk));
  }

  // --- The end of a job

  void FinishIfDrained(Run& run) {
    if (run.stage != Stage::kDraining || !run.in_flight.empty()) return;
    if (run.interrupted) return Resync(run);
    if (run.hole) {
      run.stage = Stage::kConfirmingHole;
      writer_.EndOffset(run.cursor);
      return;
    }
    run.progress.state = run.read_error.ok() ? JobState::kDone : JobState::kFailed;
    run.progress.error = run.read_error;
  }

  // Destroys a run that has ended. Its cursor is closed before the caller can see the end.
  void Publish(Run& run) {
    const JobId id = run.id;
    const bool ended = run.progress.state != JobState::kRunning;
    if (ended) CloseCursor(run);
    {
      const MutexLock lock(mutex_);
      if (const auto published = published_.find(id); published != published_.end()) published->second = run.progress;
    }
    if (ended) runs_.erase(id);
  }

  Reader& reader_;
  Writer& writer_;
  const Clock& clock_;
  const EngineOptions options_;

  // Step's thread only.
  Random random_;
  std::map<JobId, Run> runs_;
  std::map<CursorId, Run*> by_cursor_;
  std::multimap<MonotonicTime, JobId> resyncs_;
  size_t reading_ = 0;  // runs in Stage::kChecking or Stage::kCopying
  size_t in_flight_bytes_ = 0;
  MonotonicTime read_at_;  // the rate limit allows no read before

  mutable Mutex mutex_;
  JobId last_job_ FLOTILLA_GUARDED_BY(mutex_) = 0;
  std::map<JobId, JobProgress> published_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<JobId, Job> started_ FLOTILLA_GUARDED_BY(mutex_);
  std::vector<JobId> removed_ FLOTILLA_GUARDED_BY(mutex_);
};

Engine::Engine(Reader& reader, Writer& writer, const Clock& clock, const EngineOptions& options)
    : impl_(std::make_unique<Impl>(reader, writer, clock, options)) {}
Engine::~Engine() = default;

JobId Engine::Start(Job job) { return impl_->Start(std::move(job)); }
void Engine::Remove(JobId job) { impl_->Remove(job); }
JobProgress Engine::Progress(JobId job) const { return impl_->Progress(job); }
void Engine::Step() { impl_->Step(); }

}  // namespace flotilla::copy
