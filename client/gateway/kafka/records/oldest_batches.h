// Tracks the oldest unacknowledged batch of each partition, for the idempotent producer of one connection. Pure.
//
// In Kafka, a partition accepts any sequence from a producer that it does not know. If a batch fails and the one behind it is accepted,
// the retry is then out of order for good (KAFKA-9199). So only the oldest batch may be a partition's first.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace flotilla::gateway::kafka {

struct BatchId {
  bool operator==(const BatchId&) const = default;

  int64_t producer_id = 0;
  int32_t epoch = 0;
  int64_t base_sequence = 0;
};

enum class BatchOrder : uint8_t { kOldest, kOldestRetried, kBehindAnother };

class OldestBatches {
 public:
  // Call for every batch, in the order of the requests.
  BatchOrder Add(const std::string& topic, int32_t partition, const BatchId& batch);
  // Call once for each Add. `knows_producer`: the response shows that the partition knows the producer, and so keeps its batches in order.
  void Finish(const std::string& topic, int32_t partition, const BatchId& batch, bool knows_producer);
  // Call after Finish, for a batch that got REQUEST_TIMED_OUT.
  void MarkTimedOut(const std::string& topic, int32_t partition);
  // Whether the client has yet to retry an earlier batch after a timeout.
  bool IsBehindTimeout(const std::string& topic, int32_t partition, const BatchId& batch) const;

 private:
  struct Entry {
    int in_flight = 0;
    std::optional<BatchId> failed;  // the oldest batch that the client has to retry
    int later_batches = 0;          // since `failed` was last sent
    bool timed_out = false;         // `failed`, or a batch behind it
  };

  std::map<std::pair<std::string, int32_t>, Entry> entries_;
};

}  // namespace flotilla::gateway::kafka
