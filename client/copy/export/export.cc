#include "client/copy/export/export.h"

#include <algorithm>
#include <map>
#include <thread>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/holes.h"
#include "storage/base/crc32c.h"

namespace flotilla::copy {
namespace {

constexpr Duration kStableOffsetsPollPause = std::chrono::milliseconds(100);

class ExportWriter final : public Writer {
 public:
  ExportWriter(const ExportOptions& options, const RecordWriter& write) : options_(options), write_(write) {}

  // Where the partition's job starts.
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
    if (!write_) return {};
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

// The present high watermarks, with the last stable offsets that they have reached by `deadline`.
Result<std::vector<PartitionOffsets>> AwaitStableOffsets(Source& source, const SourceTopic& topic, const Clock& clock,
                                                         MonotonicTime deadline, const BackupObserver& observer) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::vector<PartitionOffsets> offsets, source.ListOffsets(topic));
  const auto is_stable = [](const PartitionOffsets& one) { return one.last_stable_offset >= one.high_watermark; };
  for (bool told = false; !std::ranges::all_of(offsets, is_stable) && clock.Now() < deadline;) {
    if (!std::exchange(told, true)) observer.on_notice("waiting for open transactions in topic " + topic.key.name);
    if (Error error = observer.CheckInterrupt(); !error.ok()) return error;
    std::this_thread::sleep_for(kStableOffsetsPollPause);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<PartitionOffsets> later, source.ListOffsets(topic));
    for (size_t i = 0; i < offsets.size(); ++i)
      offsets[i].last_stable_offset = std::min(later[i].last_stable_offset, offsets[i].high_watermark);
  }
  return offsets;
}

}  // namespace

Result<int64_t> ExportRecords(Source& source, const std::vector<SourceTopic>& topics, const ExportOptions& options,
                              const RecordWriter& write, const Clock& clock, const BackupObserver& observer, Account& account) {
  const std::unique_ptr<Reader> reader = source.NewReader();
  ExportWriter writer(options, write);
  BackupProgress progress;
  std::vector<std::pair<Job, int64_t>> jobs;  // with their first offsets
  const MonotonicTime deadline = clock.Now() + options.limits.wait;
  for (const SourceTopic& topic : topics) {
    const std::string& name = topic.key.name;
    const Result<std::vector<PartitionOffsets>> offsets = AwaitStableOffsets(source, topic, clock, deadline, observer);
    if (!offsets.ok()) return offsets.error().Prefixed("topic " + name);
    const auto firsts = options.since_ms ? source.OffsetsAtTime(topic, *options.since_ms) : std::vector<int64_t>(offsets->size());
    if (!firsts.ok()) return firsts.error().Prefixed("topic " + name);
    for (const v1::CopyHole& hole : topic.holes) account.AddHole(name, hole, IsUnknownLoss(hole) ? source.PlaceOf(topic.key, hole) : "");
    for (const v1::CopyHole& hole : topic.pending_holes) account.AddHole(name, hole);
    for (size_t i = 0; i < std::min(offsets->size(), firsts->size()); ++i) {
      const auto partition = static_cast<int32_t>(i);
      const auto [log_start, stable, end] = (*offsets)[i];
      if (stable < end) account.AddHole(name, MakeHole(v1::COPY_HOLE_KIND_OPEN_TRANSACTION, partition, stable, end));
      const Job job{.from = {.topic = topic.key, .partition = partition, .fails_at_lost_object = true},
                    .to = {.topic = topic.key, .partition = partition},
                    .stop_offset = stable};
      jobs.emplace_back(job, std::max(log_start, (*firsts)[i]));
    }
  }
  JobRunner runner(*reader, writer, clock, options.limits, progress);
  for (const auto& [job, first] : jobs) {
    writer.SetEnd(job.to, first);
    runner.Start(job, first);
  }
  const auto on_hole = [&](const Job& job, const v1::CopyHole& hole) {
    account.AddHole(job.to.topic.name, hole, source.PlaceOf(job.from.topic, hole));
    return Error();
  };
  if (Error error = runner.Finish(observer, on_hole, account); !error.ok()) return error;
  return writer.records();
}

}  // namespace flotilla::copy
