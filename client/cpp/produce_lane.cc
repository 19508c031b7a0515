#include "client/cpp/produce_lane.h"

#include <algorithm>

namespace flotilla::client {
namespace {

// A refused sequence of the oldest batch can be a race with an election: it is tried again before it counts.
constexpr int kSequenceRefusalsMax = 3;
// A full disk refuses a retry at once. Waiting for that response turns "may or may not be appended" into DISK_FULL.
constexpr Duration kDiskFullResponseWait = std::chrono::seconds(1);

Error OutcomeUnknown(std::string message) {
  return Error(ErrorCode::kUnknown, reasons::kOutcomeUnknown, Retry::kIfIdempotent, std::move(message));
}

Error TimeIsOver(const Error& cause, bool unclear) {
  if (!unclear && cause.reason() == reasons::kDiskFull) return cause;
  std::string why = unclear ? "not acknowledged in time; it may or may not be appended" : "not sent in time; it is not appended";
  if (!cause.ok()) why += "; the last attempt ended with " + cause.ToString();
  return Error(ErrorCode::kDeadlineExceeded, unclear ? reasons::kOutcomeUnknown : reasons::kTimedOut,
               unclear ? Retry::kIfIdempotent : Retry::kSafe, std::move(why));
}

}  // namespace

bool ProduceLane::HasRoom(MonotonicTime now) const {
  if (needs_identity_) return false;
  if (rewinding_) return outstanding_.empty() && now >= retry_at_ && batches_.empty();
  return sent_ == batches_.size() && sent_ < static_cast<size_t>(options_.in_flight_max);
}

size_t ProduceLane::NextIndex() const {
  size_t index = rewinding_ ? 0 : sent_;
  while (index < batches_.size() && !batches_[index]->refusal.ok()) ++index;
  return index < batches_.size() && batches_[index]->wave > allowed_ ? batches_.size() : index;
}

bool ProduceLane::CanSend(MonotonicTime now) const {
  if (needs_identity_ || (rewinding_ && (!outstanding_.empty() || now < retry_at_))) return false;
  const size_t next = NextIndex();
  return next < batches_.size() && next < static_cast<size_t>(options_.in_flight_max);
}

ProduceBatch* ProduceLane::NextToSend(MonotonicTime now) {
  if (!CanSend(now)) return nullptr;
  const size_t next = NextIndex();
  rewinding_ = false;
  sent_ = next + 1;
  ProduceBatch& batch = *batches_[next];
  if (batch.base_sequence < 0) {
    batch.identity = identity_;
    batch.base_sequence = next_sequence_;
    next_sequence_ += batch.record_count;
  }
  ++batch.attempts;
  outstanding_.push_back(batch.id);
  return &batch;
}

void ProduceLane::OnAnswer(uint64_t id, const Delivery& answer, MonotonicTime now, std::vector<SettledBatch>* settled) {
  std::erase(outstanding_, id);
  const size_t index = Find(id);
  if (index == batches_.size()) return;
  const Error& error = answer.error;
  if (error.ok()) {
    failures_ = 0;
    stalled_by_ = {};
    Settle(index, answer, settled);
    return SettleRefused(settled);
  }
  if (error.reason() == reasons::kOutOfOrder || error.reason() == reasons::kUnknownProducer) {
    return OnSequenceRefused(index, error, now, settled);
  }
  batches_[index]->last_error = error;
  if (error.reason() == reasons::kDiskFull && !options_.wait_for_disk) return FailForGood(index, error, settled);
  switch (error.retry()) {
    case Retry::kSafe: return OnLost(id, error, /*sent=*/false, now, settled);
    case Retry::kIfIdempotent: return OnLost(id, error, /*sent=*/true, now, settled);
    case Retry::kNever: return OnRefused(index, error, now, settled);
  }
}

void ProduceLane::OnLost(uint64_t id, const Error& error, bool sent, MonotonicTime now, std::vector<SettledBatch>* settled) {
  std::erase(outstanding_, id);
  const size_t index = Find(id);
  if (index == batches_.size()) return;
  ProduceBatch& batch = *batches_[index];
  batch.last_error = stalled_by_ = error;
  if (!sent) return Rewind(error, now);
  if (!options_.idempotent) {
    SettleWithError(index,
                    OutcomeUnknown("the batch may or may not be appended; it is not repeated because this producer is not idempotent: " +
                                   error.ToString()),
                    settled);
    return SettleRefused(settled);
  }
  batch.maybe_applied = true;
  Rewind(error, now);
}

void ProduceLane::OnSequenceRefused(size_t index, const Error& error, MonotonicTime now, std::vector<SettledBatch>* settled) {
  // Behind one that has failed: it is refused because of that one, and sent again after it.
  if (index > 0 || needs_identity_) return Rewind(error, now);
  ProduceBatch& batch = *batches_.front();
  batch.last_error = error;
  const bool forgotten = error.reason() == reasons::kUnknownProducer;
  if (!forgotten && failures_ < kSequenceRefusalsMax) return Rewind(error, now);
  // All before it were acknowledged. What was certainly never appended goes on under a new id.
  if (!batch.maybe_applied) return NeedNewIdentity();
  FailForGood(index, OutcomeUnknown("an attempt got no response, and the partition can no longer deduplicate it: " + error.ToString()),
              settled);
}

void ProduceLane::OnRefused(size_t index, const Error& error, MonotonicTime now, std::vector<SettledBatch>* settled) {
  if (error.reason() == reasons::kPartitionNotFound) return OnPartitionGone(index, error, settled);
  ProduceBatch& batch = *batches_[index];
  const BatchTarget target{.partition = options_.partition, .partition_count = partition_count_, .records_cut = batch.told};
  if (batch.told > 0) SettlePart(batch.CutTold(), {}, settled);
  const std::vector<BatchPart> parts = PartsByRefusal(batch, error, target);
  if (parts.empty()) return FailForGood(index, error, settled);
  // The broker looks for a duplicate before it looks at the records: these were not appended by an earlier attempt either.
  Divide(index, parts);
  options_.idempotent ? NeedNewIdentity() : Rewind(error, now);
  SettleRefused(settled);
}

// The topic was recreated with fewer partitions. Batches in flight will get the same error.
void ProduceLane::OnPartitionGone(size_t index, const Error& error, std::vector<SettledBatch>* settled) {
  FailForGood(index, error, settled);
  for (size_t i = 0; i < batches_.size();) {
    if (MayBeApplied(*batches_[i]) || batches_[i]->wave > allowed_) {
      ++i;
    } else {
      SettleWithError(i, error, settled);
    }
  }
}

void ProduceLane::Divide(size_t index, const std::vector<BatchPart>& parts) {
  const std::unique_ptr<ProduceBatch> whole = std::move(batches_[index]);
  batches_.erase(batches_.begin() + static_cast<std::ptrdiff_t>(index));
  sent_ = std::min(sent_, index);
  for (const BatchPart& part : parts) {
    std::unique_ptr<ProduceBatch> piece = whole->Cut(part.records);
    piece->id = next_part_++;
    piece->refusal = part.refusal;
    batches_.insert(batches_.begin() + static_cast<std::ptrdiff_t>(index++), std::move(piece));
  }
}

void ProduceLane::FailForGood(size_t index, const Error& error, std::vector<SettledBatch>* settled) {
  const bool leaves_gap = batches_[index]->base_sequence >= 0 && options_.idempotent;
  SettleWithError(index, error, settled);
  if (leaves_gap) NeedNewIdentity();
  SettleRefused(settled);
}

void ProduceLane::NeedNewIdentity() {
  rewinding_ = true;
  needs_identity_ = true;
}

void ProduceLane::SetIdentity(ProducerIdentity identity, std::vector<SettledBatch>* settled) {
  for (size_t i = 0; i < batches_.size();) {
    ProduceBatch& batch = *batches_[i];
    if (batch.maybe_applied || batch.waiting() == 0) {
      SettleWithError(
          i, OutcomeUnknown("it may or may not be appended: an earlier batch failed permanently, and " + batch.last_error.ToString()),
          settled);
      continue;
    }
    batch.base_sequence = -1;
    ++i;
  }
  identity_ = identity;
  next_sequence_ = 0;
  sent_ = 0;
  rewinding_ = false;
  needs_identity_ = false;
  failures_ = 0;
  SettleRefused(settled);
}

// --- Time

bool ProduceLane::MayBeApplied(const ProduceBatch& batch) const {
  return batch.maybe_applied || std::find(outstanding_.begin(), outstanding_.end(), batch.id) != outstanding_.end();
}

bool ProduceLane::IsNeeded(size_t index) const {
  if (MayBeApplied(*batches_[index])) return true;
  if (batches_[index]->base_sequence < 0) return false;
  // After a sequence gap, later batches that may have been appended could not be retried.
  return std::any_of(batches_.begin() + static_cast<std::ptrdiff_t>(index) + 1, batches_.end(),
                     [this](const std::unique_ptr<ProduceBatch>& later) { return MayBeApplied(*later); });
}

void ProduceLane::Expire(MonotonicTime now, std::vector<SettledBatch>* settled) {
  const bool retry_in_flight = stalled_by_.reason() == reasons::kDiskFull && !outstanding_.empty() && !batches_.empty();
  if (retry_in_flight && now - kDiskFullResponseWait < batches_.front()->deadline) return;
  // Newest first, so that a record that has not timed out is found at once.
  const bool all_due = std::all_of(batches_.rbegin(), batches_.rend(), [now](const std::unique_ptr<ProduceBatch>& batch) {
    return !batch->refusal.ok() || batch->DueAt(now) == batch->waiting();
  });
  for (size_t i = 0; i < batches_.size();) {
    ProduceBatch& batch = *batches_[i];
    if (all_due) {
      FailForGood(i, TimeIsOver(stalled_by_, MayBeApplied(batch)), settled);
      continue;
    }
    const int32_t due = batch.refusal.ok() ? batch.DueAt(now) : 0;
    if (due == 0 && batch.refusal.ok() && batch.waiting() > 0) return;  // those behind it are younger
    const bool needed = due > 0 && IsNeeded(i);
    if (due > 0 && due == batch.waiting() && !(needed && options_.idempotent)) {
      FailForGood(i, TimeIsOver(stalled_by_, needed), settled);
      continue;
    }
    if (due > 0) FailFirst(&batch, due, needed, settled);
    ++i;
  }
}

// Timed-out records of a batch that also has live records, or that is still retried.
void ProduceLane::FailFirst(ProduceBatch* batch, int32_t due, bool needed, std::vector<SettledBatch>* settled) {
  const Error error = TimeIsOver(stalled_by_, needed);
  if (!needed && batch->told > 0) SettlePart(batch->CutTold(), {}, settled);
  const bool numbered = batch->base_sequence >= 0 && options_.idempotent;
  SettlePart(needed ? batch->Tell(due) : batch->Cut(due), error, settled);
  if (!needed && numbered) NeedNewIdentity();
}

void ProduceLane::FailAll(const Error& error, std::vector<SettledBatch>* settled) {
  while (!batches_.empty()) SettleWithError(0, error, settled);
  outstanding_.clear();
}

size_t ProduceLane::Find(uint64_t id) const {
  size_t index = 0;
  while (index < batches_.size() && batches_[index]->id != id) ++index;
  return index;
}

void ProduceLane::Settle(size_t index, Delivery delivery, std::vector<SettledBatch>* settled) {
  std::unique_ptr<ProduceBatch> batch = std::move(batches_[index]);
  batches_.erase(batches_.begin() + static_cast<std::ptrdiff_t>(index));
  if (index < sent_) --sent_;
  delivery.partition = options_.partition;
  delivery.record_count = batch->waiting();
  if (delivery.base_offset >= 0) delivery.base_offset += batch->told;
  settled->push_back({std::move(batch), std::move(delivery)});
}

void ProduceLane::SettleWithError(size_t index, const Error& error, std::vector<SettledBatch>* settled) {
  const ProduceBatch& batch = *batches_[index];
  if (!batch.refusal.ok()) return Settle(index, {.error = batch.refusal}, settled);
  const bool says_not_applied = error.retry() != Retry::kIfIdempotent;
  if (says_not_applied && MayBeApplied(batch)) {
    return Settle(index,
                  {.error = OutcomeUnknown("an earlier attempt may have appended it, and the last one ended with " + error.ToString())},
                  settled);
  }
  Settle(index, {.error = error}, settled);
}

void ProduceLane::SettlePart(std::unique_ptr<ProduceBatch> part, const Error& error, std::vector<SettledBatch>* settled) const {
  const int32_t records = part->waiting();
  settled->push_back({std::move(part), {.partition = options_.partition, .error = error, .record_count = records}});
}

void ProduceLane::SettleRefused(std::vector<SettledBatch>* settled) {
  while (!batches_.empty() && !batches_.front()->refusal.ok()) SettleWithError(0, {}, settled);
}

void ProduceLane::Rewind(const Error& error, MonotonicTime now) {
  if (rewinding_) {
    retry_at_ = std::max(retry_at_, now + error.retry_after());
    return;
  }
  rewinding_ = true;
  const int doublings = std::min(failures_++, 16);
  const Duration pause = std::min(options_.backoff_max, options_.backoff_min * (int64_t{1} << doublings));
  retry_at_ = now + std::max(pause, error.retry_after());
}

}  // namespace flotilla::client
