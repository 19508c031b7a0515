#include "server/partition/joined_batches.h"

#include <algorithm>
#include <utility>

#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

void ExtendSummary(const RecordSetSummary& next, RecordSetSummary* sum) {
  if (next.largest.bytes > sum->largest.bytes) sum->largest = {sum->records + next.largest.record, next.largest.bytes};
  if (next.without_timestamp < next.records) {
    const bool first = sum->without_timestamp == sum->records;
    if (first || next.min_timestamp_ms < sum->min_timestamp_ms) sum->min_timestamp_ms = next.min_timestamp_ms;
    if (first || next.latest.timestamp_ms > sum->latest.timestamp_ms)
      sum->latest = {sum->records + next.latest.record, next.latest.timestamp_ms};
  }
  sum->records += next.records;
  sum->without_timestamp += next.without_timestamp;
}

}  // namespace

void JoinedBatches::Add(const Part& part, PreparedBatch batch) {
  bytes_ += batch.records.size();
  parts_.push_back(part);
  batches_.push_back(std::move(batch));
}

// Concatenated record sets are a record set.
PreparedBatch JoinedBatches::Join() const {
  PreparedBatch joined{.records = RecordBuffer(bytes_), .summary = {}};
  char* end = joined.records.data();
  for (const PreparedBatch& batch : batches_) {
    end = std::ranges::copy(batch.records.view(), end).out;
    ExtendSummary(batch.summary, &joined.summary);
  }
  joined.crc32c = joined.plain_crc32c = crc32c::Value(joined.records.view());
  return joined;
}

}  // namespace flotilla::partition
