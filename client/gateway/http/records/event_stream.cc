#include "client/gateway/http/records/event_stream.h"

#include <algorithm>
#include <utility>

#include "client/cpp/client.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/read_ranges.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_renderer.h"
#include "client/gateway/http/records/record_support.h"

namespace flotilla::gateway::web {
namespace {

// After a poll that ended early without records.
constexpr Duration kStreamBackoff = std::chrono::milliseconds(100);

class EventStream {
 public:
  EventStream(const Services& services, Context& context, const ReadQuery& query, const ReadRanges& resolved)
      : services_(services),
        context_(context),
        query_(query),
        topic_id_(resolved.topic_id),
        renderer_(query.topic, query.format, query.filter),
        records_left_(query.limit) {
    for (const ReadRange& range : resolved.ranges) cursor_.emplace(range.partition, range.begin);
  }

  Task<void> Run() {
    Response response{.content_type = "text/event-stream; charset=utf-8", .body = Bytes(PositionEvent())};
    response.headers.push_back({"X-Accel-Buffering", "no"});
    const Task<bool> begin = context_.writer.Begin(std::move(response));
    const bool began = co_await begin;
    connected_ = began;
    const MonotonicTime end = Now() + kStreamDurationMax;
    keep_alive_at_ = Now() + kStreamKeepAlive;
    MonotonicTime describe_at = Now() + kStreamMetadataInterval;

    client::Error error;
    while (error.ok() && IsWanted() && Now() < end) {
      const bool describes = Now() >= describe_at;
      const MonotonicTime until = std::min({end, keep_alive_at_, describe_at});
      const Task<client::Error> step = describes ? AddNewPartitions() : Poll(until);
      const client::Error outcome = co_await step;
      error = outcome;
      if (describes) describe_at = Now() + kStreamMetadataInterval;
      if (Now() >= std::min(keep_alive_at_, end)) events_ += PositionEvent();
      co_await Flush();
    }
    if (error.ok() || !IsWanted()) co_return;
    events_ = "event: failure\ndata: " + ErrorJson(error) + "\n\n";
    co_await Flush();
  }

 private:
  MonotonicTime Now() const { return services_.loop.Now(); }
  bool IsWanted() const { return connected_ && records_left_ > 0 && !context_.caller.stop.stop_requested(); }

  std::string PositionEvent() const {
    const std::string cursor = CursorText(cursor_);
    return "event: position\nid: " + cursor + "\ndata: {\"cursor\":\"" + cursor + "\"}\n\n";
  }

  // A new partition is read from its first record.
  Task<client::Error> AddNewPartitions() {
    if (!query_.partitions.empty()) co_return client::Error();
    const Task<client::Result<TopicPointer>> describe = services_.backend.Describe(context_.caller, query_.topic);
    const client::Result<TopicPointer> topic = co_await describe;
    if (!topic.ok()) co_return client::WorthAnotherAttempt(topic.error(), /*idempotent=*/true) ? client::Error() : topic.error();
    const int32_t count = (*topic)->partitions_size();
    const client::Error error = CheckReadPartitionCount(static_cast<size_t>(count));
    for (int32_t partition = 0; error.ok() && partition < count; ++partition) cursor_.emplace(partition, 0);
    co_return error;
  }

  // The nodes fill partitions in the order of the request, so the order rotates.
  std::vector<PartitionRead> NextReads() {
    std::vector<PartitionRead> reads;
    reads.reserve(cursor_.size());
    for (const auto& [partition, offset] : cursor_) {
      reads.push_back({.topic = query_.topic, .partition = partition, .offset = offset, .bytes_max = kStreamPollBytes});
    }
    std::rotate(reads.begin(), reads.begin() + static_cast<std::ptrdiff_t>(polls_++ % reads.size()), reads.end());
    return reads;
  }

  Task<client::Error> Poll(MonotonicTime until) {
    // Streams read no more while slow clients have exhausted the budget.
    const Task<client::Result<MemoryBudget::Reservation>> reserve =
        ReserveResponseMemory(services_, kStreamPollBytes, context_.caller.stop);
    client::Result<MemoryBudget::Reservation> reservation = co_await reserve;
    if (!reservation.ok()) co_return reservation.error();
    reservation->ShrinkTo(0);

    std::vector<PartitionRead> reads = NextReads();
    const LongPoll poll{.bytes_max = kStreamPollBytes, .wait = std::max<Duration>(until - Now(), std::chrono::milliseconds(1))};
    const Task<void> fetch = services_.backend.Read(context_.caller, reads, poll);
    co_await fetch;
    const bool stalled = std::none_of(reads.begin(), reads.end(), std::mem_fn(&PartitionRead::advances));
    for (PartitionRead& read : reads) {
      const client::Error error = co_await SendRecords(read);
      if (!error.ok()) co_return error.Prefixed("partition " + std::to_string(read.partition));
      read.result = {};
    }
    if (stalled && Now() < until) {
      const Task<bool> pause = Sleep(services_.loop, kStreamBackoff, context_.caller.stop);
      co_await pause;
    }
    co_return client::Error();
  }

  // OK if the stream can go on. A transient error is returned once it has lasted for http.request_timeout.
  client::Error CheckRead(const PartitionRead& read) {
    const client::Error& error = read.result.error;
    const bool was_trimmed = error.code() == client::ErrorCode::kOutOfRange && read.offset < read.result.log_start_offset;
    if (was_trimmed) cursor_[read.partition] = read.result.log_start_offset;
    if (error.ok() || was_trimmed) {
      failing_since_.erase(read.partition);
      return {};
    }
    if (error.code() != client::ErrorCode::kCancelled && !client::WorthAnotherAttempt(error, /*idempotent=*/true)) return error;
    const MonotonicTime since = failing_since_.emplace(read.partition, Now()).first->second;
    return Now() - since < services_.settings.request_timeout ? client::Error() : error;
  }

  Task<client::Error> SendRecords(PartitionRead& read) {
    if (!read.advances()) co_return CheckRead(read);
    failing_since_.erase(read.partition);
    const client::Error error = UnpackRead(read, topic_id_, kStreamPollBytes);
    if (!error.ok()) co_return error;
    size_t bytes = 0;
    for (const client::BatchView& batch : read.result.batches) bytes += batch.records.size();
    const MemoryBudget::Reservation held = services_.response_memory.Take(bytes);
    client::RecordCursor record(read.result);
    co_await renderer_.Prepare(services_, context_.caller, read.result);
    while (true) {
      bool has_more = false;
      const Task<void> render = renderer_.Run(services_, [&] { has_more = AppendRecords(read.partition, record); });
      co_await render;
      if (!has_more) break;
      co_await Flush();
      co_await Yield(services_.loop);
    }
    if (!record.ok()) co_return MalformedResponse("Fetch");
    if (IsWanted()) cursor_[read.partition] = read.result.next_offset;
    co_return client::Error();
  }

  // True: it has stopped for the events to be sent.
  bool AppendRecords(int32_t partition, client::RecordCursor& record) {
    while (IsWanted() && record.Next()) {
      cursor_[partition] = record.offset() + 1;
      if (renderer_.Select(record)) AppendRecord(partition, record);
      if (events_.size() >= kStreamPollBytes || renderer_.is_job_full()) return true;
    }
    return false;
  }

  void AppendRecord(int32_t partition, const client::RecordCursor& record) {
    if (cursor_.size() <= kStreamIdPartitionsMax) events_ += "id: " + CursorText(cursor_) + "\n";
    else event_without_id_ = events_.size();
    events_.append("data: ").append(renderer_.Json(partition, record)).append("\n\n");
    --records_left_;
  }

  Task<void> Flush() {
    if (events_.empty() || !connected_) co_return;
    if (event_without_id_) events_.insert(*event_without_id_, "id: " + CursorText(cursor_) + "\n");
    event_without_id_.reset();
    const MemoryBudget::Reservation held = services_.response_memory.Take(events_.size());
    const Task<bool> write = context_.writer.Write(Bytes(std::exchange(events_, {})));
    const bool written = co_await write;
    connected_ = written;
    keep_alive_at_ = Now() + kStreamKeepAlive;
  }

  const Services& services_;
  Context& context_;
  const ReadQuery& query_;
  const std::string topic_id_;
  RecordRenderer renderer_;

  // After the records that are sent or in `events_`.
  Cursor cursor_;
  int64_t records_left_;
  bool connected_ = true;
  size_t polls_ = 0;
  std::map<int32_t, MonotonicTime> failing_since_;
  MonotonicTime keep_alive_at_;
  // Not written yet.
  std::string events_;
  // Where the last record's event begins in `events_`, if it has no id.
  std::optional<size_t> event_without_id_;
};

}  // namespace

Task<client::Error> ServeEventStream(const Services& services, Context& context, const ReadQuery& query) {
  Caller& caller = context.caller;
  const client::Result<ReadRanges> resolved = co_await ResolveReadRanges(services, caller, query);
  if (!resolved.ok()) co_return resolved.error();
  EventStream stream(services, context, query, *resolved);
  co_await stream.Run();
  co_return client::Error();
}

}  // namespace flotilla::gateway::web
