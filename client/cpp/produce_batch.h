// Records of one partition that are sent together, with their callbacks and tags. A batch can be split between any two records without a
// copy, so a record that times out or is rejected does not fail its neighbours.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/compression.h"
#include "client/cpp/error.h"
#include "storage/base/bytes.h"
#include "storage/base/clock.h"

namespace flotilla::client {

struct ProducerIdentity {
  int64_t producer_id = 0;  // 0: none, batches are not deduplicated
  int32_t epoch = 0;
  bool operator==(const ProducerIdentity&) const = default;
};

// The outcome of a whole batch, or of the records that failed alone. Absent offsets are -1.
struct Delivery {
  int32_t partition = 0;
  Error error;
  int64_t base_offset = -1;
  int32_t record_count = 0;
  bool deduplicated = false;
  int64_t append_timestamp_ms = 0;
  // The tag that Send was given for each record, in order; empty if no record has one.
  std::span<const uint64_t> tags;
};

using RecordCallback = std::function<void(const Error& error, int32_t partition, int64_t offset)>;

struct ProduceBatch {
  uint64_t id = 0;  // unique in its lane
  Bytes records;
  int32_t record_count = 0;
  // `records` in wire form. Null: not sent yet, or changed since.
  std::shared_ptr<PackedRecords> packed;

  // Outcomes are reported in record order. This many leading records were already reported as OUTCOME_UNKNOWN; they are still retried for
  // the sake of the later ones. The methods below count from the first unreported record.
  int32_t told = 0;
  MonotonicTime deadline;                                          // of the first of them
  std::vector<std::pair<int32_t, MonotonicTime>> later_deadlines;  // from this record on
  std::vector<uint64_t> tags;
  std::vector<std::pair<int32_t, RecordCallback>> callbacks;

  // Not OK: the batch is not sent, and fails with this error once all earlier batches are settled.
  Error refusal;
  // Sent when all batches of earlier waves are settled, in all partitions (ProduceLane::Allow).
  uint32_t wave = 0;

  // Set when it is sent for the first time.
  ProducerIdentity identity;
  int64_t base_sequence = -1;
  bool maybe_applied = false;
  int attempts = 0;
  Error last_error;

  // The size that a broker reports when it rejects the batch.
  size_t sent_bytes() const { return packed ? packed->content().size() : records.size(); }
  // Records whose outcome is not reported yet.
  int32_t waiting() const { return record_count - told; }
  // How many of them, from the first on, have timed out.
  int32_t DueAt(MonotonicTime now) const;

  // Returns the first `count` unreported records as a batch to settle. Tell leaves the records in this batch. Cut removes them, and the
  // rest is sent as a new batch; Cut requires that no record was reported before, see CutTold.
  std::unique_ptr<ProduceBatch> Tell(int32_t count);
  std::unique_ptr<ProduceBatch> Cut(int32_t count);
  // Removes the records whose outcome was reported. They need not be appended.
  std::unique_ptr<ProduceBatch> CutTold();

 private:
  std::unique_ptr<ProduceBatch> TakeSenders(int32_t count);
  void TakeRecords(int32_t count, ProduceBatch* to);
};

// Splits a batch that a broker rejected permanently into parts, in order: an invalid record fails without its neighbours, and a batch that
// is too large is divided. Empty: the error applies to the whole batch.
struct BatchPart {
  int32_t records = 0;
  Error refusal;  // OK: send it again
};
struct BatchTarget {
  int32_t partition = 0;
  int32_t partition_count = 0;  // of the topic; 0: not known
  int32_t records_cut = 0;      // off the front of the batch since it was sent
};
std::vector<BatchPart> PartsByRefusal(const ProduceBatch& batch, const Error& refusal, BatchTarget target = {});

// The topic's batch size limit, if that is why the batch was rejected.
std::optional<size_t> BatchLimitIn(const Error& refusal, size_t batch_bytes);

}  // namespace flotilla::client
