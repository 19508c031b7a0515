#include "client/copy/export/export.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/holes.h"
#include "storage/base/crc32c.h"

namespace flotilla::copy {
namespace {

class ExportWriter final : public Writer {
 public:
  ExportWriter(const ExportOptions& options, const RecordWriter& write) : options_(options), write_(write) {}

  // Where the partition's next job starts.
  void SetEnd(const WriteTo& to, int64_t offset) { ends_[{to.topic.name, to.partition}] = offset; }
  int64_t records() const { return records_; }

  void Open(CursorId cursor, const WriteTo& to) override { cursors_[cursor] = {to.topic.name, to.partition}; }
  void Close(CursorId cursor) override { cursors_.erase(cursor); }
  void EndOffset(CursorId cursor) override { events_.push_back({.cursor = cursor, .end_offset = ends_[cursors_.at(cursor)]}); }

  void Write(CursorId cursor, Chunk chunk) override {
    const Partition& partition = cursors_.at(cursor);
    for (const Batch& batch : chunk.batches) {
      if (failure_.ok()) failure_ = WriteBatch(partition, batch);
    }
    ends_[partition] = chunk.end_offset;
    events_.push_back({.cursor = cursor, .end_offset = chunk.end_offset, .error = failure_});
  }

  std::vector<WriteEvent> Poll(Duration /*timeout*/) override { return std::exchange(events_, {}); }

 private:
  using Partition = std::pair<std::string, int32_t>;

  Error WriteBatch(const Partition& partition, const Batch& batch) {
    const auto corrupt = [&batch] {
      return BackupError(client::ErrorCode::kDataLoss, client::reasons::kCorruptMessage,
                         "the batch at offset " + std::to_string(batch.base_offset) + " is damaged");
    };
    if (crc32c::Value(batch.content.view()) != batch.crc32c) return corrupt();
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes records, OpenBatch(batch));
    client::FetchedMessage message;
    message.start_offset = batch.base_offset;
    message.next_offset = batch.end_offset();
    message.batches.push_back({.base_offset = batch.base_offset,
                               .append_timestamp_ms = batch.append_timestamp_ms,
                               .append_time = batch.append_time,
                               .record_count = batch.record_count,
                               .records = records.view()});
    client::RecordCursor record(message);
    while (record.Next()) {
      if (record.timestamp_ms() < options_.since_ms.value_or(record.timestamp_ms()) || record.timestamp_ms() >= options_.until_ms) continue;
      if (Error error = write_(partition.first, partition.second, record); !error.ok()) return error;
      ++records_;
    }
    return record.ok() ? Error() : corrupt();
  }

  const ExportOptions& options_;
  const RecordWriter& write_;
  std::map<CursorId, Partition> cursors_;
  std::map<Partition, int64_t> ends_;
  std::vector<WriteEvent> events_;
  Error failure_;
  int64_t records_ = 0;
};

Error StartExportJobs(Source& source, const SourceTopic& topic, const ExportOptions& options, ExportWriter& writer, JobRunner& runner) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<PartitionOffsets> offsets, source.ListOffsets(topic));
  Result<std::vector<int64_t>> firsts = std::vector<int64_t>(offsets.size());
  if (options.since_ms) firsts = source.OffsetsAtTime(topic, *options.since_ms);
  if (!firsts.ok()) return firsts.error();
  for (size_t i = 0; i < std::min(offsets.size(), firsts->size()); ++i) {
    const auto partition = static_cast<int32_t>(i);
    const Job job{.from = {.topic = topic.key, .partition = partition},
                  .to = {.topic = topic.key, .partition = partition},
                  .stop_offset = offsets[i].last_stable_offset};
    const int64_t first = std::max(offsets[i].log_start_offset, (*firsts)[i]);
    writer.SetEnd(job.to, first);
    runner.Start(job, first);
  }
  return {};
}

}  // namespace

Result<int64_t> ExportRecords(Source& source, const std::vector<SourceTopic>& topics, const ExportOptions& options,
                              const RecordWriter& write, const Clock& clock, const BackupObserver& observer) {
  const std::unique_ptr<Reader> reader = source.NewReader();
  ExportWriter writer(options, write);
  BackupProgress progress;
  JobRunner runner(*reader, writer, clock, options.limits, progress);
  for (const SourceTopic& topic : topics) {
    if (Error error = StartExportJobs(source, topic, options, writer, runner); !error.ok())
      return error.Prefixed("topic " + topic.key.name);
  }
  while (!runner.done()) {
    if (Error error = observer.CheckInterrupt(); !error.ok()) return error;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::optional<JobRunner::Stopped> stopped, runner.Run());
    observer.on_progress(progress);
    if (!stopped) continue;
    const auto& [job, state] = *stopped;
    if (state.state == JobState::kFailed) return state.error.Prefixed(job.to.topic.name + "/" + std::to_string(job.to.partition));
    const std::string topic = "topic " + job.to.topic.name + ": ";
    if (state.hole.kind() != v1::COPY_HOLE_KIND_TRIMMED) {
      return BackupError(client::ErrorCode::kAborted, "OFFSET_OUT_OF_RANGE", topic + DescribeHole(state.hole));
    }
    observer.on_notice("warning: " + topic + "partition " + std::to_string(job.to.partition) + " no longer has the offsets " +
                       std::to_string(state.hole.first_offset()) + " to " + std::to_string(state.hole.end_offset() - 1));
    writer.SetEnd(job.to, state.hole.end_offset());
    runner.Start(job, state.hole.end_offset());
  }
  return writer.records();
}

}  // namespace flotilla::copy
