// Records of one partition that are sent together, with what their senders want to know of them. A batch can be divided between any
// two records, without a copy: a record whose time is over, or that the broker refuses, does not take its neighbours with it.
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

// What became of records that were sent together: of a whole batch, or of those that failed alone. Absent offsets are -1.
struct Delivery {
  int32_t partition = 0;
  Error error;
  int64_t base_offset = -1;
  int32_t record_count = 0;
  bool deduplicated = false;
  int64_t append_timestamp_ms = 0;
  // What Send was given for each record, in order; empty when it was given nothing for any.
  std::span<const uint64_t> tags;
};

using RecordCallback = std::function<void(const Error& error, int32_t partition, int64_t offset)>;

struct ProduceBatch {
  uint64_t id = 0;  // unique in its lane
  Bytes records;
  int32_t record_count = 0;
  // `records` as they are sent. Null: they were not sent yet, or are others since.
  std::shared_ptr<PackedRecords> packed;

  // Senders are told of records in their order. So many of the first were told already that nobody knows what became of them: they
  // are sent on because of those behind them. Below, records are counted from the first whose sender waits.
  int32_t told = 0;
  MonotonicTime deadline;                                          // of the first of them
  std::vector<std::pair<int32_t, MonotonicTime>> later_deadlines;  // from this record on
  std::vector<uint64_t> tags;
  std::vector<std::pair<int32_t, RecordCallback>> callbacks;

  // Not OK: it is not sent, and fails with this when all before it are settled.
  Error refusal;
  // Sent when all batches of earlier waves are settled, in all partitions (ProduceLane::Allow).
  uint32_t wave = 0;

  // Set when it is sent for the first time.
  ProducerIdentity identity;
  int64_t base_sequence = -1;
  bool maybe_applied = false;
  int attempts = 0;
  Error last_error;

  // What a broker that refuses the batch calls its size.
  size_t sent_bytes() const { return packed ? packed->content().size() : records.size(); }
  // Records whose senders wait.
  int32_t waiting() const { return record_count - told; }
  // How many of them, from the first on, have no time left.
  int32_t DueAt(MonotonicTime now) const;

  // The first `count` of those that wait, as a batch to settle. Tell: the records stay here. Cut: they go along, and what is left
  // here is another batch, to be sent anew; nobody may have been told of any before, see CutTold.
  std::unique_ptr<ProduceBatch> Tell(int32_t count);
  std::unique_ptr<ProduceBatch> Cut(int32_t count);
  // The records whose senders know already. They need not be appended.
  std::unique_ptr<ProduceBatch> CutTold();

 private:
  std::unique_ptr<ProduceBatch> TakeSenders(int32_t count);
  void TakeRecords(int32_t count, ProduceBatch* to);
};

// What a broker that refused a batch for good would say of its parts, in their order: a refused record fails without its neighbours, and
// a batch that is too large is divided. Empty: the refusal is about all of it.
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

// The largest batch that the topic takes, when that is why one of so many bytes was refused.
std::optional<size_t> BatchLimitIn(const Error& refusal, size_t batch_bytes);

}  // namespace flotilla::client
