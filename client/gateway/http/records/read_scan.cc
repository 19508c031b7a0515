#include "client/gateway/http/records/read_scan.h"

#include <algorithm>
#include <utility>

#include "client/gateway/http/records/record_support.h"

namespace flotilla::gateway::web {
namespace {

constexpr size_t kWindowGrowthMax = 16;
constexpr int64_t kWindowOffsetsMax = INT64_MAX / kWindowGrowthMax;

}  // namespace

int64_t PartitionScan::position() const {
  if (query_.newest_first) return buffer_.empty() ? unread_.end : head().offset + 1;
  return buffer_.empty() ? unread_.begin : head().offset;
}

int64_t PartitionScan::remaining_offsets() const {
  return std::max<int64_t>(0, query_.newest_first ? position() - unread_.begin : unread_.end - position());
}

int64_t PartitionScan::fetch_offset() const {
  if (!query_.newest_first) return unread_.begin;
  const int64_t width_max = unread_.end - std::max(unread_.begin, floor_.value_or(0));
  const int64_t width = bisecting_ ? std::max(window_, width_max / 2) : window_;
  return unread_.end - std::min(width, width_max);
}

client::Error PartitionScan::Accept(const client::FetchedMessage& message, bool buffer_large) {
  buffered_matches_ = 0;
  const bool ok = query_.newest_first ? AcceptBackwards(message, buffer_large) : AcceptForwards(message, buffer_large);
  return ok ? client::Error() : MalformedResponse("Fetch");
}

bool PartitionScan::AcceptForwards(const client::FetchedMessage& message, bool buffer_large) {
  unread_.begin = std::min(message.next_offset, unread_.end);
  client::RecordCursor record(message);
  while (record.Next() && record.offset() < unread_.end) {
    if (Buffer(record, buffer_large)) continue;
    unread_.begin = record.offset();
    break;
  }
  return record.ok();
}

bool PartitionScan::AcceptBackwards(const client::FetchedMessage& message, bool buffer_large) {
  const int64_t window_begin = fetch_offset();
  if (message.next_offset < unread_.end) {
    // The newest records of the window are missing. The next window is as wide as this fetch turned out to be.
    window_ = std::max<int64_t>(1, message.next_offset - (message.batches.empty() ? window_begin : message.batches.front().base_offset));
    bisecting_ = floor_.has_value();
    floor_ = message.next_offset;
    return true;
  }

  // One more than the buffer takes, so that the loop below finds where the unread records end.
  std::deque<client::RecordCursor> newest;
  size_t records = 0;
  size_t bytes = 0;
  client::RecordCursor cursor(message);
  while (cursor.Next() && cursor.offset() < unread_.end) {
    ++records;
    bytes += cursor.raw().size();
    newest.push_front(cursor);
    if (newest.size() > limits_.records_max + 1) newest.pop_back();
  }
  const int64_t width = std::min(unread_.end - window_begin, kWindowOffsetsMax);
  unread_.end = window_begin;
  for (const client::RecordCursor& record : newest) {
    if (Buffer(record, buffer_large)) continue;
    unread_.end = record.offset() + 1;
    break;
  }

  bisecting_ = floor_ && records == 0 && unread_.end > *floor_;
  if (bisecting_) return cursor.ok();
  // A window that the floor has narrowed says nothing about the density of records.
  if (std::exchange(floor_, std::nullopt)) return cursor.ok();
  const size_t growth = std::min({limits_.bytes_max / 2 / (bytes + 1), limits_.records_max / (records + 1), kWindowGrowthMax});
  window_ = width * static_cast<int64_t>(std::max<size_t>(growth, 1));
  return cursor.ok();
}

bool PartitionScan::Buffer(const client::RecordCursor& record, bool buffer_large) {
  const bool is_full = buffer_.size() >= limits_.records_max || buffered_bytes_ >= limits_.bytes_max || buffered_matches_ >= query_.limit;
  if (is_full || renderer_.is_job_full() || (!buffer_.empty() && buffer_.back().deferred)) return false;
  ScannedRecord& scanned = buffer_.emplace_back();
  scanned.offset = record.offset();
  scanned.timestamp_ms = record.timestamp_ms();
  if (!renderer_.Select(record)) return true;
  scanned.deferred = !buffer_large && renderer_.SizeOf(record) > limits_.bytes_max;
  if (!scanned.deferred) scanned.json = renderer_.Json(partition(), record);
  buffered_bytes_ += scanned.json.size();
  ++buffered_matches_;
  return true;
}

void PartitionScan::SkipTo(int64_t log_start_offset) {
  unread_.begin = std::max(unread_.begin, log_start_offset);
  if (!query_.newest_first) unread_.end = std::max(unread_.end, unread_.begin);
}

ScannedRecord PartitionScan::Pop() {
  ScannedRecord record = std::move(buffer_.front());
  buffer_.pop_front();
  buffered_bytes_ -= record.json.size();
  return record;
}

void PartitionScan::Refetch() {
  (query_.newest_first ? unread_.end : unread_.begin) = position();
  window_ = 1;
  buffer_.clear();
  buffered_bytes_ = 0;
}

}  // namespace flotilla::gateway::web
