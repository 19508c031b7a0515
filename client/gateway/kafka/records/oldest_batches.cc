#include "client/gateway/kafka/records/oldest_batches.h"

#include <algorithm>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {
namespace {

bool HaveSameProducer(const BatchId& a, const BatchId& b) { return a.producer_id == b.producer_id && a.epoch == b.epoch; }

// Sequences wrap at 2^31.
bool IsSentBefore(const BatchId& a, const BatchId& b) { return ((a.base_sequence - b.base_sequence) & INT32_MAX) > INT32_MAX / 2; }

}  // namespace

BatchOrder OldestBatches::Add(const std::string& topic, int32_t partition, const BatchId& batch) {
  if (entries_.size() >= kUnacknowledgedPartitionsMax && !entries_.contains({topic, partition})) entries_.erase(entries_.begin());
  Entry& entry = entries_[{topic, partition}];
  const bool is_alone = entry.in_flight++ == 0;
  if (entry.failed == batch) {
    entry.later_batches = 0;
    return BatchOrder::kOldestRetried;
  }
  // A client that sends more batches than it may have in flight has given up on the failed one.
  if (entry.failed && (!HaveSameProducer(*entry.failed, batch) || ++entry.later_batches >= kIdempotentBatchesInFlightMax))
    entry.failed.reset();
  return is_alone && !entry.failed ? BatchOrder::kOldest : BatchOrder::kBehindAnother;
}

void OldestBatches::Finish(const std::string& topic, int32_t partition, const BatchId& batch, bool knows_producer) {
  const auto found = entries_.find({topic, partition});
  if (found == entries_.end()) return;  // evicted
  Entry& entry = found->second;
  entry.in_flight = std::max(entry.in_flight - 1, 0);
  if (!entry.failed) entry.timed_out = false;
  if (knows_producer) {
    entry.failed.reset();
  } else if (!entry.failed || (HaveSameProducer(batch, *entry.failed) && IsSentBefore(batch, *entry.failed))) {
    entry.failed = batch;
    entry.later_batches = 0;
  }
  if (entry.in_flight == 0 && !entry.failed) entries_.erase(found);
}

void OldestBatches::MarkTimedOut(const std::string& topic, int32_t partition) {
  if (const auto found = entries_.find({topic, partition}); found != entries_.end()) found->second.timed_out = true;
}

bool OldestBatches::IsBehindTimeout(const std::string& topic, int32_t partition, const BatchId& batch) const {
  const auto found = entries_.find({topic, partition});
  if (found == entries_.end()) return false;
  const Entry& entry = found->second;
  return entry.timed_out && entry.failed && HaveSameProducer(*entry.failed, batch) && IsSentBefore(*entry.failed, batch);
}

}  // namespace flotilla::gateway::kafka
