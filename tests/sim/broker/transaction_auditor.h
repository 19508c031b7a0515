// Creates the topics of the transactional clients, reads them, and compares their replicas. After the faults it waits until every committed
// transaction is visible, both groups have processed all input, and nothing is open or pending.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/sim/broker/transaction_client.h"

namespace flotilla::sim::broker {

class TransactionAuditor final : public TransactionClient {
 public:
  using TransactionClient::TransactionClient;
  void Start() override;
  std::string Waiting() const override { return facts_.finished ? "" : missing_; }

 private:
  struct ReplicaState {
    Offset last_stable_offset;
    std::vector<partition::OpenTransaction> open;
    bool operator==(const ReplicaState&) const = default;
  };

  void CreateTopic(size_t index);
  void Follow(const TransactionLedger::TopicPartition& partition, int64_t offset);
  void CheckReplicas();
  void CheckReplica(GroupId group, const partition::Partition& replica);

  // The final checks, in order. Each starts over with AwaitRecords while something is missing.
  void AwaitRecords();
  void AwaitGroup(const std::string& group);
  void LookUpKeys(const std::vector<std::string>& keys);
  void AwaitNoTransactions();
  void ReadCompactedTopic(int64_t offset, const std::map<std::string, uint64_t>& values);
  void StillMissing(std::string what);
  void RepeatStep(std::string what, std::function<void()> step);

  std::map<GroupId, std::map<LogIndex, ReplicaState>> states_;  // by applied index
  std::string unsettled_replica_;  // at the last check: a replica with an open transaction, or with other aborted ranges
  std::string missing_ = "the topics of the transactions do not exist";
};

}  // namespace flotilla::sim::broker
