// Sends the enlistments and reports of this node's partitions and groups to the transaction coordinators. Those of one task share a
// request. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "flotilla/internal/v1/transaction_state.pb.h"
#include "server/broker/coordinators/coordinator_router.h"
#include "server/broker/data/transaction_coordinators.h"

namespace flotilla::broker {

class TransactionCoordinatorClient final : public TransactionCoordinators {
 public:
  // References outlive this. `router` has routes for EnlistRequest and ReportOpenTransactionsRequest.
  TransactionCoordinatorClient(raft::Executor& executor, CoordinatorRouter& router) : executor_(executor), router_(router) {}

  void Enlist(TransactionId id, const Participant& participant, std::function<void(const Status&)> done) override;
  void ReportOpen(TransactionId id, const Participant& participant) override;

 private:
  struct Enlistments {
    internal::v1::EnlistRequest request;
    std::vector<std::function<void(const Status&)>> done;  // one per participation
  };

  void SendSoon();
  void Send();

  raft::Executor& executor_;
  CoordinatorRouter& router_;
  // The requests to send, by partition of system/coordinators.
  std::map<uint32_t, std::vector<Enlistments>> enlistments_;
  std::map<uint32_t, std::vector<internal::v1::ReportOpenTransactionsRequest>> reports_;
  bool send_posted_ = false;
};

}  // namespace flotilla::broker
