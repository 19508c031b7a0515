// Scans one partition's range in either direction. It decides what to fetch, and buffers the records that come next. No I/O.
//
//   while (!scan.done()) {
//     if (scan.needs_fetch()) scan.Accept(Fetch(scan.fetch_offset()), true);
//     else Use(scan.Pop());
//   }
//
// The nodes only read forwards, so a scan from the newest record fetches windows that end at its position. Offsets are not dense: a
// window grows while it finds few records. If one fetch does not cover it, the scan bisects between that fetch's end and its position.
// A gap of any width therefore costs a logarithmic number of fetches.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "client/gateway/http/records/read_query.h"
#include "client/gateway/http/records/read_ranges.h"
#include "client/gateway/http/records/record_renderer.h"

namespace flotilla::gateway::web {

struct ScanLimits {
  // Of one fetch, and of the buffered JSON. One batch and one record may exceed it.
  size_t bytes_max = 0;
  // Buffered, including those that do not match.
  size_t records_max = 0;
};

struct ScannedRecord {
  int64_t offset = 0;
  int64_t timestamp_ms = 0;
  // The record matches, but was too large to buffer. Call PartitionScan::Refetch when it is next.
  bool deferred = false;
  // Empty: the record does not match the filter, or is deferred.
  std::string json;
};

class PartitionScan {
 public:
  // The references outlive the scan. `first_window` is a number of offsets, from 1.
  PartitionScan(const ReadQuery& query, RecordRenderer& renderer, const ReadRange& range, const ScanLimits& limits, int64_t first_window)
      : query_(query), renderer_(renderer), limits_(limits), unread_(range), window_(first_window) {}

  int32_t partition() const { return unread_.partition; }
  // For the cursor: the next offset, or newest first the exclusive upper bound.
  int64_t position() const;
  int64_t remaining_offsets() const;
  bool done() const { return buffer_.empty() && unread_.begin >= unread_.end; }
  bool needs_fetch() const { return buffer_.empty() && unread_.begin < unread_.end; }
  size_t buffered_bytes() const { return buffered_bytes_; }

  // Only if needs_fetch().
  int64_t fetch_offset() const;
  // `message` is uncompressed, was read from fetch_offset(), and advances. Without `buffer_large`, a record above the limit is deferred.
  // Call it in a job of the renderer.
  client::Error Accept(const client::FetchedMessage& message, bool buffer_large);
  // Retention has deleted the records below this offset.
  void SkipTo(int64_t log_start_offset);

  // These three need a buffered record.
  const ScannedRecord& head() const { return buffer_.front(); }
  ScannedRecord Pop();
  // Empties the buffer, so that the next fetch returns the head again.
  void Refetch();

 private:
  bool AcceptForwards(const client::FetchedMessage& message, bool buffer_large);
  bool AcceptBackwards(const client::FetchedMessage& message, bool buffer_large);
  // False: the buffer is full, and the record was not added.
  bool Buffer(const client::RecordCursor& record, bool buffer_large);

  const ReadQuery& query_;
  RecordRenderer& renderer_;
  const ScanLimits limits_;
  // What has not been buffered yet.
  ReadRange unread_;
  std::deque<ScannedRecord> buffer_;
  size_t buffered_bytes_ = 0;
  int64_t buffered_matches_ = 0;

  // Newest first only: the width of the next window.
  int64_t window_;
  // Where the last fetch ended that did not cover its window. Windows start at or above it until one has records.
  std::optional<int64_t> floor_;
  bool bisecting_ = false;
};

}  // namespace flotilla::gateway::web
