// Keeps a delayed request of a transactional producer out of the producer's later transactions. One per connection. Pure.
//
// Kafka's requests name a producer epoch, but no transaction. A delayed EndTxn or Produce therefore looks like one of the current
// transaction (KAFKA-17754). But a client closes a connection on which a request has timed out, and sends no retry on it.
//
// The filter remembers the state of each transactional id that the connection's client is known to have reached. A request that could be
// older than the current state is refused with a retriable error. Its retry on the same connection proves that the client was still
// waiting for it after that state was read. For a client that would not retry, a connection that stays open for a while stands in for that
// proof (transaction_calls.cc).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace flotilla::gateway::kafka {

// A transactional id, as its coordinator reports it. The default is an id that does not exist.
struct ProducerState {
  bool operator==(const ProducerState&) const = default;

  int64_t producer_id = 0;
  int32_t epoch = 0;
  // The last transaction of the epoch. 0: none.
  int64_t transaction_id = 0;
  bool open = false;
  // Of the epoch.
  int64_t transaction_count = 0;
  int64_t abort_count = 0;
};

enum class TransactionStep : uint8_t {
  kInit,        // InitProducerId without a producer id
  kBegin,       // AddPartitionsToTxn and AddOffsetsToTxn
  kWrite,       // Produce and TxnOffsetCommit
  kFirstWrite,  // Produce with a batch of sequence 0
  kEnd,
};

// Identifies an item of a request, such as a batch. Clients regroup the items when they retry.
using Fingerprint = size_t;
Fingerprint FingerprintOf(std::string_view kind, std::string_view name = {}, int32_t partition = 0, int64_t number = 0);

class DelayedRequestFilter {
 public:
  // False: refuse the request with a retriable error. `current` was read after the request arrived. Except for kInit, it has the request's
  // producer id and epoch.
  bool Admit(std::string_view transactional_id, TransactionStep step, const std::vector<Fingerprint>& items, const ProducerState& current);
  // The client is known to have reached `state`, as when a request of this connection has led to it.
  void Advance(std::string_view transactional_id, const ProducerState& state);
  // The last such state. The default: none.
  const ProducerState& Reached(std::string_view transactional_id) { return EntryOf(transactional_id).reached; }

 private:
  struct Entry {
    // No later request of the connection belongs to an earlier transaction.
    ProducerState reached;
    // The items that were refused, all in the state `refused_in`.
    std::vector<Fingerprint> refused;
    ProducerState refused_in;
    uint64_t last_use = 0;
  };

  Entry& EntryOf(std::string_view transactional_id);

  std::map<std::string, Entry, std::less<>> entries_;
  uint64_t uses_ = 0;
};

}  // namespace flotilla::gateway::kafka
