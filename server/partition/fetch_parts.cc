#include "server/partition/fetch_parts.h"

#include <algorithm>
#include <utility>

#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

// Rows are searched linearly.
constexpr size_t kRowsMax = 256;

}  // namespace

Result<FetchedBatch> OpenBatch::Part(const FetchedBatch& batch, uint32_t first, uint32_t count) const {
  const std::string_view from = From(first);
  const std::string_view records = from.substr(0, FindRecord(from, count));
  const Result<RecordSetSummary> summary = WalkRecordSet(records, {});
  if (!summary.ok() || summary->records != count) {
    return Status(Reason::kDataLoss, "the batch at offset " + std::to_string(batch.base_offset.value()) + " does not hold its " +
                                         std::to_string(batch.record_count) + " records");
  }
  FetchedBatch part = batch;
  part.base_offset = batch.base_offset + first;
  part.record_count = count;
  part.records = compressed_ ? Bytes::Copy(records) : records_.Slice(static_cast<size_t>(records.data() - records_.data()), records.size());
  part.header.codec = Codec::kNone;
  part.header.uncompressed_bytes = 0;
  part.header.crc32c = crc32c::Value(records);
  // For an item that was split by key, the positions of these records in the item are unknown.
  if (batch.header.producer.scope == SequenceScope::kPartition) part.header.producer.base_sequence += first;
  const int64_t appended = batch.header.append_timestamp_ms;
  if (batch.header.timestamp_type == TimestampType::kAppendTime || summary->without_timestamp == count) {
    part.min_timestamp_ms = part.max_timestamp_ms = appended;
  } else {
    const bool all = summary->without_timestamp == 0;
    part.min_timestamp_ms = all ? summary->min_timestamp_ms : std::min(summary->min_timestamp_ms, appended);
    part.max_timestamp_ms = all ? summary->latest.timestamp_ms : std::max(summary->latest.timestamp_ms, appended);
  }
  return part;
}

Result<OpenBatch> OpenBatches::Open(const std::string& partition, const FetchedBatch& batch, MonotonicTime now) {
  const Name name{
      .partition = partition, .base_offset = batch.base_offset, .leader_epoch = batch.leader_epoch, .crc32c = batch.header.crc32c};
  const bool compressed = batch.header.codec != Codec::kNone;
  {
    const MutexLock lock(mutex_);
    const auto found = std::find_if(rows_.begin(), rows_.end(), [&](const Row& row) { return row.name == name; });
    if (found != rows_.end()) {
      found->used = now;
      rows_.splice(rows_.begin(), rows_, found);
      OpenBatch opened = found->batch;
      if (!compressed) opened.records_ = batch.records;
      return opened;
    }
  }
  FetchedBatch plain = batch;
  FLOTILLA_RETURN_IF_ERROR(DecompressBatch(&plain));
  const OpenBatch opened(plain.records, compressed);
  OpenBatch cached = opened;
  if (!compressed) cached.records_ = {};
  const size_t bytes = cached.records_.size() + cached.marks_->bytes();
  Keep({.name = name, .batch = std::move(cached), .bytes = bytes, .used = now});
  return opened;
}

void OpenBatches::Keep(Row row) {
  std::list<Row> spent;  // freed outside of the lock
  const MutexLock lock(mutex_);
  const auto twin = std::find_if(rows_.begin(), rows_.end(), [&](const Row& other) { return other.name == row.name; });
  if (twin != rows_.end()) {  // two threads opened it concurrently
    bytes_ -= twin->bytes;
    spent.splice(spent.end(), rows_, twin);
  }
  bytes_ += row.bytes;
  rows_.push_front(std::move(row));
  while (bytes_ > bytes_max_ || rows_.size() > kRowsMax) {
    bytes_ -= rows_.back().bytes;
    spent.splice(spent.end(), rows_, std::prev(rows_.end()));
  }
}

void OpenBatches::Expire(MonotonicTime since) {
  std::list<Row> spent;
  const MutexLock lock(mutex_);
  while (!rows_.empty() && rows_.back().used < since) {
    bytes_ -= rows_.back().bytes;
    spent.splice(spent.end(), rows_, std::prev(rows_.end()));
  }
}

size_t OpenBatches::bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

}  // namespace flotilla::partition
