// Clients of TransactionService.Commit.
#pragma once

#include <cstdint>
#include <string>

#include "flotilla/v1/transaction.pb.h"
#include "tests/sim/broker/transaction_client.h"

namespace flotilla::sim::broker {

// Writes input records and its own keys atomically. With a transactional id it retries until it knows the outcome, and sometimes sends
// the call twice at once. Without one it calls once. Some of its transactions have a write that must fail.
class AtomicWriter final : public TransactionClient {
 public:
  using TransactionClient::TransactionClient;
  void Start() override;

 private:
  void Next();
  void CommitOnce();
  void Commit(uint64_t transaction, const v1::CommitRequest& request);

  int64_t sequence_ = 0;
};

// Copies the input with Poll and Commit. It sometimes dies, or stalls beyond its session timeout before it commits.
class CommitWorker final : public TransactionClient {
 public:
  using TransactionClient::TransactionClient;
  void Start() override;

 private:
  // Continues as a new member.
  void Restart();
  void Poll();
  void Process(const v1::PollResponse& polled);
  void Commit(uint64_t transaction, const v1::CommitRequest& request, bool first_attempt);

  uint64_t incarnation_ = 0;
  std::string member_;
  std::string token_;
};

}  // namespace flotilla::sim::broker
