// A producer of transactions of several calls, as behind the Kafka gateway. It commits, aborts, stalls beyond its timeout, and is replaced
// by a new process while it continues as a zombie.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "flotilla/v1/transaction.pb.h"
#include "tests/sim/broker/transaction_client.h"

namespace flotilla::sim::broker {

class TransactionalProducer final : public TransactionClient {
 public:
  // Both roles also write their own keys. At most one producer copies.
  enum class Role : uint8_t { kWritesInput, kCopiesInput };

  TransactionalProducer(World& world, TransactionFacts& facts, Role role) : TransactionClient(world, facts), role_(role) {}
  void Start() override;

 private:
  // One producer epoch, and its current transaction.
  struct Epoch {
    v1::TransactionalProducer producer;
    std::map<TransactionLedger::TopicPartition, int64_t> sequences;
    uint64_t transaction = 0;  // in the ledger
    std::deque<v1::ProduceRequest> writes;
    v1::CommitOffsetsRequest offsets;
    bool zombie = false;  // another epoch continues the work
  };
  using EpochPtr = std::shared_ptr<Epoch>;

  // Whether there is no more work. It counts the producer as finished.
  bool Finishes();
  void Restart();
  void Init(const v1::InitTransactionsRequest& request);
  // Starts the next epoch, once.
  void Replace(const EpochPtr& epoch);
  void Begin(const EpochPtr& epoch);
  void ReadOffset(const EpochPtr& epoch);
  void Copy(const EpochPtr& epoch, int32_t partition, int64_t offset);
  void Queue(const EpochPtr& epoch, v1::ProduceRequest request);
  void SendWrites(const EpochPtr& epoch);
  void SendOffsets(const EpochPtr& epoch);
  void OnWriteFailed(const EpochPtr& epoch, const CallOutcome& outcome, std::function<void()> again);
  void Decide(const EpochPtr& epoch);
  void End(const EpochPtr& epoch, bool commit);

  const Role role_;
  uint64_t restarts_ = 0;
};

}  // namespace flotilla::sim::broker
