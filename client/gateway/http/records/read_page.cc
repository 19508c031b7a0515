#include "client/gateway/http/records/read_page.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/gateway/http/records/read_scan.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_support.h"

namespace flotilla::gateway::web {
namespace {

// Of all partitions together.
constexpr size_t kScanFetchBytesMax = size_t{4} << 20;
constexpr size_t kScanRecordsMax = size_t{128} << 10;
// After a fetch in which no partition advanced.
constexpr Duration kScanBackoff = std::chrono::milliseconds(20);

ScanLimits ScanLimitsFor(const ReadQuery& query, size_t partitions) {
  size_t bytes = kScanFetchBytesMax / partitions;
  if (query.filter.matches_all()) bytes = std::min(bytes, static_cast<size_t>(query.limit) * 2048);
  return {.bytes_max = std::clamp(bytes, size_t{4} << 10, size_t{1} << 20),
          .records_max = std::min<size_t>(kScanRecordsMax / partitions, 16'384)};
}

// Merges the scans of all partitions by timestamp. Records that do not match take part too, so all partitions advance together, and a
// partition without matches does not hold back the matches of the others.
class PageReader {
 public:
  PageReader(const Services& services, Caller& caller, const ReadQuery& query, const ReadRanges& resolved)
      : services_(services),
        caller_(caller),
        query_(query),
        topic_id_(resolved.topic_id),
        limits_(ScanLimitsFor(query, resolved.ranges.size())),
        renderer_(query.topic, query.format, query.filter) {
    const int64_t first_window = query.filter.matches_all() ? query.limit : kPageRecordsDefault;
    for (const ReadRange& range : resolved.ranges) {
      const PartitionScan& scan = scans_.emplace_back(query, renderer_, range, limits_, first_window);
      Schedule(scans_.size() - 1);
      start_.emplace(scan.partition(), scan.position());
    }
  }

  // The page, the buffers, and one response of the nodes.
  size_t MemoryEstimate() const {
    return starved_.empty() ? 0 : kPageBytesMax + 2 * std::min(kScanFetchBytesMax, starved_.size() * limits_.bytes_max);
  }

  Task<client::Error> Run() {
    const MonotonicTime began = services_.loop.Now();
    while (!starved_.empty() && !IsFull()) {
      if (caller_.stop.stop_requested()) co_return CancelledError();
      const Duration elapsed = services_.loop.Now() - began;
      if ((elapsed >= kPageDuration || fetched_bytes_ >= kPageFetchedBytesMax) && Position() != start_) break;
      if (elapsed >= services_.settings.request_timeout) {
        co_return RequestTimedOut(services_.settings, "no record was read", client::Retry::kSafe);
      }
      const client::Error error = co_await FetchStarved();
      if (!error.ok()) co_return error;
      Merge();
    }
    co_return client::Error();
  }

  Response TakeResponse(const Target& target) {
    int64_t remaining = 0;
    for (const PartitionScan& scan : scans_) remaining += std::min(scan.remaining_offsets(), INT64_MAX - remaining);
    const std::string next = CursorText(Position());
    Response response{.content_type = "application/x-ndjson", .body = Bytes(std::move(body_))};
    response.headers = {{"Flotilla-Next", next},
                        {"Flotilla-Start", CursorText(start_)},
                        {"Flotilla-End", remaining == 0 ? "true" : "false"},
                        {"Flotilla-Scanned", std::to_string(scanned_)},
                        {"Flotilla-Remaining", std::to_string(remaining)}};
    std::string link = "<?";
    for (const Field& field : target.parameters) {
      if (field.name != "from" && field.name != "offset" && field.name != "cursor")
        link += field.name + "=" + PercentEncode(field.value) + "&";
    }
    link += "cursor=" + next + ">; rel=\"next\"";
    if (remaining > 0 && link.size() <= kLinkHeaderBytesMax) response.headers.push_back({"Link", std::move(link)});
    return response;
  }

 private:
  bool IsFull() const { return records_ >= query_.limit || is_at_bytes_max_; }

  Cursor Position() const {
    Cursor cursor;
    for (const PartitionScan& scan : scans_) cursor.emplace(scan.partition(), scan.position());
    return cursor;
  }

  void Schedule(size_t index) {
    const PartitionScan& scan = scans_[index];
    if (scan.needs_fetch()) starved_.push_back(index);
    else if (!scan.done()) heads_.emplace(scan.head().timestamp_ms, index);
  }

  // The next record is known only while every unfinished partition has one buffered.
  void Merge() {
    while (starved_.empty() && !heads_.empty() && !IsFull()) {
      const auto next = query_.newest_first ? std::prev(heads_.end()) : heads_.begin();
      const size_t index = next->second;
      PartitionScan& scan = scans_[index];
      const std::string& json = scan.head().json;
      is_at_bytes_max_ = !json.empty() && !body_.empty() && body_.size() + json.size() >= kPageBytesMax;
      if (is_at_bytes_max_) return;
      heads_.erase(next);
      if (scan.head().deferred) scan.Refetch();
      else Append(scan.Pop());
      Schedule(index);
    }
  }

  void Append(const ScannedRecord& record) {
    ++scanned_;
    if (record.json.empty()) return;
    body_.append(record.json).append("\n");
    ++records_;
  }

  Task<client::Error> FetchStarved() {
    const std::vector<size_t> indexes = std::exchange(starved_, {});
    std::vector<PartitionRead> reads;
    reads.reserve(indexes.size());
    for (const size_t index : indexes) {
      const PartitionScan& scan = scans_[index];
      reads.push_back(
          {.topic = query_.topic, .partition = scan.partition(), .offset = scan.fetch_offset(), .bytes_max = limits_.bytes_max});
    }
    const LongPoll poll{.bytes_max = kScanFetchBytesMax};
    const Task<void> fetch = services_.backend.Read(caller_, reads, poll);
    co_await fetch;

    const bool stalled = std::none_of(reads.begin(), reads.end(), std::mem_fn(&PartitionRead::advances));
    size_t buffered_bytes = 0;
    for (const PartitionScan& scan : scans_) buffered_bytes += scan.buffered_bytes();
    for (size_t i = 0; i < reads.size(); ++i) {
      PartitionScan& scan = scans_[indexes[i]];
      // A refetch is alone in its round, so a record is deferred at most once.
      const bool buffer_large = reads.size() == 1 || buffered_bytes < kScanFetchBytesMax;
      PartitionRead& read = reads[i];
      const client::Error error = co_await Accept(scan, read, buffer_large);
      if (!error.ok()) co_return error.Prefixed("partition " + std::to_string(scan.partition()));
      buffered_bytes += scan.buffered_bytes();
      reads[i].result = {};
      Schedule(indexes[i]);
      co_await Yield(services_.loop);
    }
    if (stalled) {
      const Task<bool> pause = Sleep(services_.loop, kScanBackoff, caller_.stop);
      co_await pause;
    }
    co_return client::Error();
  }

  Task<client::Error> Accept(PartitionScan& scan, PartitionRead& read, bool buffer_large) {
    client::Error error = read.result.error;
    if (error.code() == client::ErrorCode::kOutOfRange && read.offset < read.result.log_start_offset) {
      scan.SkipTo(read.result.log_start_offset);
      co_return client::Error();
    }
    // The reader cancels the call to a slow node once another node has returned records. The next round asks again.
    if (error.code() == client::ErrorCode::kCancelled) co_return client::Error();
    if (!read.advances()) co_return error;
    if (client::Error corrupt = UnpackRead(read, topic_id_, kScanFetchBytesMax); !corrupt.ok()) co_return corrupt;
    for (const client::BatchView& batch : read.result.batches) fetched_bytes_ += batch.records.size();
    co_await renderer_.Prepare(services_, caller_, read.result);
    const Task<void> accept = renderer_.Run(services_, [&] { error = scan.Accept(read.result, buffer_large); });
    co_await accept;
    co_return error;
  }

  const Services& services_;
  Caller& caller_;
  const ReadQuery& query_;
  const std::string topic_id_;
  const ScanLimits limits_;
  RecordRenderer renderer_;

  // An unfinished scan is either in `starved_`, or in `heads_` by the timestamp of its next record.
  std::deque<PartitionScan> scans_;
  std::vector<size_t> starved_;
  std::set<std::pair<int64_t, size_t>> heads_;

  Cursor start_;
  std::string body_;
  int64_t records_ = 0;
  int64_t scanned_ = 0;
  size_t fetched_bytes_ = 0;
  bool is_at_bytes_max_ = false;
};

}  // namespace

Task<client::Error> ServeRecordPage(const Services& services, Context& context, const ReadQuery& query) {
  Caller& caller = context.caller;
  const client::Result<ReadRanges> resolved = co_await ResolveReadRanges(services, caller, query);
  if (!resolved.ok()) co_return resolved.error();
  std::optional<PageReader> reader;
  reader.emplace(services, caller, query, *resolved);
  const Task<client::Result<MemoryBudget::Reservation>> reserve = ReserveResponseMemory(services, reader->MemoryEstimate(), caller.stop);
  client::Result<MemoryBudget::Reservation> reservation = co_await reserve;
  if (!reservation.ok()) co_return reservation.error();
  const Task<client::Error> run = reader->Run();
  const client::Error error = co_await run;
  if (!error.ok()) co_return error;
  const Task<client::Error> send = SendReserved(services, context, reader->TakeResponse(context.target), *std::move(reservation));
  reader.reset();  // a slow client holds only the page
  co_return co_await send;
}

}  // namespace flotilla::gateway::web
