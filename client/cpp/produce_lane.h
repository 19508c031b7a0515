// The batches of one producer for one partition, from the moment they are complete until they are settled: in which order they
// are sent, how they are numbered, and what follows from each answer. Pure: no clock, no lock, no network.
//
//   lane.Add(std::move(batch));
//   while (ProduceBatch* batch = lane.NextToSend(now)) Send(*batch);
//   ...
//   lane.OnAnswer(id, error, now, &settled);          // then NextToSend again
//
// After a transient error a batch is retried unchanged, followed by all later batches in order, once nothing is in flight. A permanent
// failure leaves a gap in the sequence, so the lane continues under a new producer id: batches that may have been appended under the old id
// cannot be retried and fail, and the others are renumbered. When the broker rejects single records of a batch, only those fail.
//
// Each record has its own deadline. A timed-out record that was certainly not appended is removed from its batch. Other timed-out records
// are reported as OUTCOME_UNKNOWN, and their batch is retried while it or a later batch has a record that has not timed out.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "client/cpp/error.h"
#include "client/cpp/produce_batch.h"
#include "storage/base/clock.h"

namespace flotilla::client {

struct SettledBatch {
  std::unique_ptr<ProduceBatch> batch;
  Delivery delivery;  // without tags; of no records when all outcomes were reported before
};

struct ProduceLaneOptions {
  int32_t partition = 0;
  bool idempotent = true;
  int in_flight_max = 5;
  Duration backoff_min = std::chrono::milliseconds(20);
  Duration backoff_max = std::chrono::seconds(1);
  bool wait_for_disk = true;
};

class ProduceLane {
 public:
  ProduceLane(const ProduceLaneOptions& options, ProducerIdentity identity) : options_(options), identity_(identity) {}

  void Add(std::unique_ptr<ProduceBatch> batch) { batches_.push_back(std::move(batch)); }

  // Whether NextToSend has one.
  bool CanSend(MonotonicTime now) const;
  // The next one, which counts as sent from here on. Null: nothing to send, or not now.
  ProduceBatch* NextToSend(MonotonicTime now);
  // Whether a batch that is added now would be sent at once.
  bool HasRoom(MonotonicTime now) const;

  // The broker's answer for a batch that was sent. Unknown ids (settled by Expire) only count as answered.
  void OnAnswer(uint64_t id, const Delivery& answer, MonotonicTime now, std::vector<SettledBatch>* settled);
  // No answer will come. `sent`: some of it may have reached the broker.
  void OnLost(uint64_t id, const Error& error, bool sent, MonotonicTime now, std::vector<SettledBatch>* settled);
  // Fails records that are past their deadline.
  void Expire(MonotonicTime now, std::vector<SettledBatch>* settled);
  // Fails everything.
  void FailAll(const Error& error, std::vector<SettledBatch>* settled);

  // The lane stands still until it gets another producer id.
  bool NeedsIdentity() const { return needs_identity_ && outstanding_.empty(); }
  void SetIdentity(ProducerIdentity identity, std::vector<SettledBatch>* settled);

  // The topic's partition count, to determine which keys a compacted topic rejects in this partition.
  void SetPartitionCount(int32_t count) { partition_count_ = count; }

  // Batches up to this wave may be sent. At first those of wave 0.
  void Allow(uint32_t wave) { allowed_ = wave; }

  size_t outstanding() const { return outstanding_.size(); }
  // Complete batches that are not settled.
  size_t unsettled() const { return batches_.size(); }
  // When to ask NextToSend again although nothing was answered. Max: no need.
  MonotonicTime retry_at() const { return rewinding_ && outstanding_.empty() ? retry_at_ : MonotonicTime::max(); }

 private:
  size_t Find(uint64_t id) const;
  // The next to be sent; batches_.size(): none.
  size_t NextIndex() const;
  bool MayBeApplied(const ProduceBatch& batch) const;
  // Whether the batch must still be retried although some of its records have timed out.
  bool IsNeeded(size_t index) const;
  void Settle(size_t index, Delivery delivery, std::vector<SettledBatch>* settled);
  void SettleWithError(size_t index, const Error& error, std::vector<SettledBatch>* settled);
  // Send again from the first one, when nothing is on its way and some time has passed.
  void Rewind(const Error& error, MonotonicTime now);
  void FailForGood(size_t index, const Error& error, std::vector<SettledBatch>* settled);
  void FailFirst(ProduceBatch* batch, int32_t due, bool needed, std::vector<SettledBatch>* settled);
  void SettlePart(std::unique_ptr<ProduceBatch> part, const Error& error, std::vector<SettledBatch>* settled) const;
  void OnRefused(size_t index, const Error& error, MonotonicTime now, std::vector<SettledBatch>* settled);
  void OnPartitionGone(size_t index, const Error& error, std::vector<SettledBatch>* settled);
  void Divide(size_t index, const std::vector<BatchPart>& parts);
  // Settles the rejected batches at the front of the queue.
  void SettleRefused(std::vector<SettledBatch>* settled);
  void NeedNewIdentity();
  void OnSequenceRefused(size_t index, const Error& error, MonotonicTime now, std::vector<SettledBatch>* settled);

  const ProduceLaneOptions options_;
  ProducerIdentity identity_;
  int64_t next_sequence_ = 0;
  std::deque<std::unique_ptr<ProduceBatch>> batches_;
  size_t sent_ = 0;  // so many of the first were sent since the last rewind
  std::vector<uint64_t> outstanding_;
  bool rewinding_ = false;
  bool needs_identity_ = false;
  int failures_ = 0;  // since the last success
  // The last transient error since the last success. It also holds up the batches behind the one that got it.
  Error stalled_by_;
  int32_t partition_count_ = 0;
  MonotonicTime retry_at_;
  uint32_t allowed_ = 0;
  uint64_t next_part_ = uint64_t{1} << 63;  // ids of parts; those that the producer gives are smaller
};

}  // namespace flotilla::client
