#include "client/copy/kafka/kafka_reader.h"

#include <algorithm>
#include <map>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/copy/flotilla/copy_requests.h"
#include "client/copy/holes.h"
#include "client/copy/kafka/kafka_client.h"
#include "client/copy/kafka/kafka_records.h"
#include "storage/base/limits.h"
#include "storage/base/utf8.h"

namespace flotilla::copy {
namespace {

using KafkaMessage = KafkaPointer<rd_kafka_message_t, rd_kafka_message_destroy>;
using KafkaTopic = KafkaPointer<rd_kafka_topic_t, rd_kafka_topic_destroy>;

constexpr Duration kKafkaRestartBackoff = std::chrono::milliseconds(500);
// Poll blocks this long at most to tell a trimmed offset from one beyond the end.
constexpr int kKafkaRangeTimeoutMs = 5000;
// Counted for each message, so that a poll of empty records is bounded too.
constexpr size_t kKafkaMessageOverheadBytes = 32;
// The sink refuses a record with more.
constexpr size_t kKafkaHeadersMax = 1000;

std::optional<std::string_view> KafkaBytesOrNull(const void* data, size_t size) {
  if (data == nullptr) return std::nullopt;
  return std::string_view(static_cast<const char*>(data), size);
}

// librdkafka returns a name as a C string, and finds a header only by its whole name.
bool AreHeaderNamesWhole(const rd_kafka_headers_t* headers, const std::vector<client::HeaderView>& views) {
  std::map<std::string_view, size_t> counts;
  for (const client::HeaderView& view : views) ++counts[view.key];
  const void* value = nullptr;
  size_t size = 0;
  return std::ranges::all_of(counts, [&](const auto& count) {
    return rd_kafka_header_get(headers, count.second - 1, std::string(count.first).c_str(), &value, &size) == RD_KAFKA_RESP_ERR_NO_ERROR;
  });
}

// The views are valid as long as the message. Nothing: its headers are not representable.
std::optional<KafkaRecord> RecordOfKafkaMessage(const rd_kafka_message_t& message) {
  KafkaRecord record{.offset = message.offset,
                     .key = KafkaBytesOrNull(message.key, message.key_len),
                     .value = KafkaBytesOrNull(message.payload, message.len)};
  rd_kafka_timestamp_type_t type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
  if (const int64_t timestamp_ms = rd_kafka_message_timestamp(&message, &type); timestamp_ms != -1) record.timestamp_ms = timestamp_ms;
  record.log_append_time = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME;

  rd_kafka_headers_t* headers = nullptr;
  const rd_kafka_resp_err_t code = rd_kafka_message_headers(&message, &headers);
  if (code == RD_KAFKA_RESP_ERR__NOENT) return record;
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR || rd_kafka_header_cnt(headers) > kKafkaHeadersMax) return std::nullopt;
  const char* name = nullptr;
  const void* value = nullptr;
  size_t size = 0;
  while (rd_kafka_header_get_all(headers, record.headers.size(), &name, &value, &size) == RD_KAFKA_RESP_ERR_NO_ERROR) {
    if (!IsUtf8(name)) return std::nullopt;
    record.headers.push_back({.key = name, .value = KafkaBytesOrNull(value, size).value_or(""), .value_is_null = value == nullptr});
  }
  if (!AreHeaderNamesWhole(headers, record.headers)) return std::nullopt;
  return record;
}

// A large record may fit once it is compressed.
bool FitsSink(const KafkaRecord& record) {
  size_t bytes = record.key.value_or("").size() + record.value.value_or("").size();
  for (const client::HeaderView& header : record.headers) bytes += header.key.size() + header.value.size();
  return bytes < limits::kEntryPayloadBytesMax / 2 || EncodeCopyRequests({}, ChunkOfKafkaRecords(record.offset, {record}, {}), 0).ok();
}

class KafkaReader final : public Reader {
 public:
  KafkaReader(KafkaOptions options, const Clock& clock) : options_(std::move(options)), clock_(clock) {}
  ~KafkaReader() override {
    for (auto& [id, cursor] : cursors_) StopFetching(cursor);
  }

  void Open(CursorId id, const ReadFrom& from, int64_t offset) override {
    if (const Error error = Connect(); !error.ok()) return events_.push_back({.cursor = id, .error = error});
    // librdkafka returns the same handle for the same name.
    KafkaTopic topic(rd_kafka_topic_new(kafka_->handle(), from.topic.name.c_str(), nullptr));
    if (topic == nullptr) return events_.push_back({.cursor = id, .error = kafka_->Explain(rd_kafka_last_error(), from.topic.name)});
    if (!by_partition_.try_emplace({topic.get(), from.partition}, id).second) {
      const Error error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever,
                        "another job already reads " + from.topic.name + "/" + std::to_string(from.partition));
      return events_.push_back({.cursor = id, .error = error});
    }
    cursors_.emplace(id, Cursor{.from = from, .topic = std::move(topic), .offset = offset});
    starts_.emplace(clock_.Now(), id);
  }

  void Close(CursorId id) override {
    const auto cursor = cursors_.find(id);
    if (cursor == cursors_.end()) return;
    StopFetching(cursor->second);
    by_partition_.erase({cursor->second.topic.get(), cursor->second.from.partition});
    cursors_.erase(cursor);
  }

  std::vector<ReadEvent> Poll(size_t bytes_max, Duration timeout) override {
    if (kafka_ == nullptr) {
      if (events_.empty()) std::this_thread::sleep_for(timeout);
      return std::exchange(events_, {});
    }
    if (const Error outage = kafka_->TakeOutage(); !outage.ok()) RestartAll(outage);
    StartDueCursors();
    int wait_ms = events_.empty() ? static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(timeout).count()) : 0;
    for (size_t bytes = 0; bytes == 0 || bytes < bytes_max;) {
      KafkaMessage message(rd_kafka_consume_queue(queue_.get(), std::exchange(wait_ms, 0)));
      if (message == nullptr) break;
      bytes += kKafkaMessageOverheadBytes + OnMessage(std::move(message));
    }
    if (!messages_.empty()) kafka_->ClearConnectionError();
    while (!received_.empty()) EmitReceived(received_.begin()->first);
    messages_.clear();
    return std::exchange(events_, {});
  }

 private:
  struct Cursor {
    ReadFrom from;  // its append_time_min_ms follows the chunks
    KafkaTopic topic;
    int64_t offset = 0;  // the end of its last chunk
    bool fetching = false;
  };

  Error Connect() {
    if (kafka_ != nullptr) return {};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::unique_ptr<KafkaClient> created, KafkaClient::Create(options_, KafkaIsolation::kReadCommitted));
    kafka_ = std::move(created);
    queue_.reset(rd_kafka_queue_new(kafka_->handle()));
    return {};
  }

  // --- Fetching

  void StartDueCursors() {
    while (!starts_.empty() && starts_.begin()->first <= clock_.Now()) {
      const CursorId id = starts_.extract(starts_.begin()).mapped();
      const auto found = cursors_.find(id);
      if (found == cursors_.end() || found->second.fetching) continue;
      Cursor& cursor = found->second;
      cursor.fetching = rd_kafka_consume_start_queue(cursor.topic.get(), cursor.from.partition, cursor.offset, queue_.get()) == 0;
      if (!cursor.fetching) Fail(id, kafka_->Explain(rd_kafka_last_error(), "fetching " + cursor.from.topic.name));
    }
  }

  // librdkafka drops the partition's queued messages.
  static void StopFetching(Cursor& cursor) {
    if (std::exchange(cursor.fetching, false)) rd_kafka_consume_stop(cursor.topic.get(), cursor.from.partition);
  }

  // After an error librdkafka may skip a batch, which would pass for a gap. So fetching always starts again at the cursor's offset.
  void Restart(CursorId id, const Error& error) {
    StopFetching(cursors_.at(id));
    starts_.emplace(clock_.Now() + kKafkaRestartBackoff, id);
    events_.push_back({.cursor = id, .error = error, .retrying = true});
  }

  void RestartAll(const Error& error) {
    for (const auto& [id, cursor] : cursors_) {
      EmitReceived(id);
      if (cursor.fetching) Restart(id, error);
    }
  }

  void Fail(CursorId id, const Error& error) {
    if (error.retry() != client::Retry::kNever) return Restart(id, error);
    events_.push_back({.cursor = id, .error = error});
    Close(id);
  }

  // --- Messages

  // Returns the size of the record.
  size_t OnMessage(KafkaMessage message) {
    const auto found = by_partition_.find({message->rkt, message->partition});
    if (found == by_partition_.end()) {
      const bool names_partition = message->rkt != nullptr && message->partition >= 0;
      if (message->err != 0 && !names_partition) RestartAll(KafkaError(message->err, rd_kafka_message_errstr(message.get())));
      return 0;
    }
    const CursorId id = found->second;
    const Cursor& cursor = cursors_.at(id);
    if (!cursor.fetching) return 0;
    if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) kafka_->ClearConnectionError();
    if (message->err != 0) {
      EmitReceived(id);
      OnFetchError(id, *message);
      return 0;
    }
    std::vector<KafkaRecord>& records = received_[id];
    if (message->offset < (records.empty() ? cursor.offset : records.back().offset + 1)) return 0;
    std::optional<KafkaRecord> record = RecordOfKafkaMessage(*message);
    if (!record || !FitsSink(*record)) return StopBefore(id, message->offset), 0;
    size_t bytes = message->key_len + message->len;
    for (const client::HeaderView& header : record->headers) bytes += header.key.size() + header.value.size();
    records.push_back(*std::move(record));
    messages_.push_back(std::move(message));
    return bytes;
  }

  // At a record that is not representable.
  void StopBefore(CursorId id, int64_t offset) {
    EmitReceived(id);
    const Cursor& cursor = cursors_.at(id);
    if (cursor.offset < offset) events_.push_back({.cursor = id, .chunk = Chunk{.first_offset = cursor.offset, .end_offset = offset}});
    events_.push_back({.cursor = id, .hole = MakeHole(v1::COPY_HOLE_KIND_NOT_REPRESENTABLE, cursor.from.partition, offset, offset + 1)});
    Close(id);
  }

  void OnFetchError(CursorId id, const rd_kafka_message_t& message) {
    if (message.err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET) return OnOffsetOutOfRange(id);
    if (message.err != RD_KAFKA_RESP_ERR__PARTITION_EOF) return Fail(id, KafkaError(message.err, rd_kafka_message_errstr(&message)));
    // The consumer is at the last stable offset, behind any transaction markers and aborted records.
    Cursor& cursor = cursors_.at(id);
    ReadEvent event{.cursor = id, .source_end_offset = CachedHighWatermark(cursor)};
    if (message.offset > cursor.offset) {
      event.chunk = Chunk{.first_offset = cursor.offset, .end_offset = message.offset};
      cursor.offset = message.offset;
    }
    events_.push_back(std::move(event));
  }

  // A log start offset never falls. So an offset that is not below it now was beyond the end, even if the log has grown since.
  void OnOffsetOutOfRange(CursorId id) {
    const Cursor& cursor = cursors_.at(id);
    const auto list = [&](int64_t point) {
      return kafka_->ListOffsets(cursor.from.topic.name, {cursor.from.partition}, point, kKafkaRangeTimeoutMs);
    };
    const Result<std::vector<int64_t>> start = list(RD_KAFKA_OFFSET_BEGINNING);
    const Result<std::vector<int64_t>> end = start.ok() ? list(RD_KAFKA_OFFSET_END) : start;
    if (!end.ok()) return Fail(id, end.error());
    const bool trimmed = cursor.offset < start->front();
    v1::CopyHole hole = MakeHole(trimmed ? v1::COPY_HOLE_KIND_TRIMMED : v1::COPY_HOLE_KIND_DIVERGED, cursor.from.partition,
                                 trimmed ? cursor.offset : std::min(cursor.offset, end->front()), trimmed ? start->front() : cursor.offset,
                                 clock_.WallMillis());
    events_.push_back({.cursor = id, .hole = std::move(hole)});
    Close(id);
  }

  void EmitReceived(CursorId id) {
    const auto received = received_.extract(id);
    if (received.empty() || received.mapped().empty()) return;
    Cursor& cursor = cursors_.at(id);
    const AppendTimeRange range{
        .min_ms = cursor.from.append_time_min_ms, .now_ms = clock_.WallMillis(), .age_ms_max = cursor.from.append_age_ms_max};
    Chunk chunk = ChunkOfKafkaRecords(cursor.offset, received.mapped(), range);
    cursor.offset = chunk.end_offset;
    cursor.from.append_time_min_ms = chunk.batches.back().append_timestamp_ms;
    events_.push_back({.cursor = id, .chunk = std::move(chunk), .source_end_offset = CachedHighWatermark(cursor)});
  }

  std::optional<int64_t> CachedHighWatermark(const Cursor& cursor) const {
    int64_t low = 0;
    int64_t high = -1;
    rd_kafka_get_watermark_offsets(kafka_->handle(), cursor.from.topic.name.c_str(), cursor.from.partition, &low, &high);
    return high < 0 ? std::nullopt : std::optional(high);
  }

  const KafkaOptions options_;
  const Clock& clock_;
  std::unique_ptr<KafkaClient> kafka_;  // outlives the queue, the topics and the messages
  KafkaQueue queue_;
  std::map<CursorId, Cursor> cursors_;
  std::map<std::pair<const rd_kafka_topic_t*, int32_t>, CursorId> by_partition_;
  std::multimap<MonotonicTime, CursorId> starts_;
  // During a poll: the records that are in no chunk yet, and the messages that hold their bytes.
  std::map<CursorId, std::vector<KafkaRecord>> received_;
  std::vector<KafkaMessage> messages_;
  std::vector<ReadEvent> events_;
};

}  // namespace

std::unique_ptr<Reader> NewKafkaReader(const KafkaOptions& options, const Clock& clock) {
  return std::make_unique<KafkaReader>(options, clock);
}

}  // namespace flotilla::copy
