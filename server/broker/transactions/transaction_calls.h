// TransactionService, and the calls that participants make to the coordinators. README.md has the flows. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "server/broker/routing/coordinator_router.h"
#include "server/broker/transactions/commit_handler.h"
#include "server/broker/transactions/coordinator_client.h"
#include "server/broker/transactions/marker_sender.h"
#include "server/broker/transactions/transaction_driver.h"

namespace flotilla::broker {

struct TransactionAudience;

class TransactionCalls final : public CallService {
 public:
  // All outlive this.
  struct Surroundings {
    CoordinatorRegistry& coordinators;
    GroupTransactions& groups;
    CommitWriter& commit_writer;
    MarkerWriter& marker_writer;
  };
  TransactionCalls(const MemberContext& member, const Surroundings& around);

  TransactionCoordinators& coordinators() { return client_; }
  CommitHandler& commits() { return commits_; }
  TransactionCounters counters() const { return driver_.counters(); }
  void Tick() override;

 private:
  // A Begin that waits for the markers of the previous transaction.
  struct WaitingBegin {
    uint64_t call = 0;
    v1::BeginRequest request;
    raft::Tick until = 0;
  };
  // A ListTransactions that waits for the coordinators.
  struct Listing {
    v1::ListTransactionsRequest request;
    size_t missing = 0;
    std::vector<v1::ListTransactionsResponse> pages = {};
    Status failure = {};
  };
  template <typename Request>
  using Handler = void (TransactionCalls::*)(uint64_t call, const Request& request, Coordinator& coordinator);

  // Completes `route`, so that `handler` runs on the loaded coordinator of the request.
  template <typename Request>
  CoordinatorRouter::Route<Request> RouteTo(Handler<Request> handler, CoordinatorRouter::Route<Request> route = {});
  template <typename Request>
  Result<GroupId> GroupFor(const Request& request) const;
  Result<GroupId> GroupForCommit(const internal::v1::RawCommitRequest& request) const;
  TransactionAudience AudienceOf(std::string principal, bool with_participants) const;

  void Init(uint64_t call, const v1::InitTransactionsRequest& request, Coordinator& coordinator);
  void OnProducerId(uint64_t call, const v1::InitTransactionsRequest& request, const Result<std::string>& bytes);
  void InitWith(uint64_t call, const v1::InitTransactionsRequest& request, uint64_t unused_producer_id, Coordinator& coordinator);
  void Begin(uint64_t call, const v1::BeginRequest& request, Coordinator& coordinator);
  void TryBegin(const WaitingBegin& begin, Coordinator& coordinator);
  void RetryBegin(const WaitingBegin& begin);
  void OnComplete(TransactionId id);
  void End(uint64_t call, const v1::EndRequest& request, Coordinator& coordinator);

  void Enlist(uint64_t call, const internal::v1::EnlistRequest& request, Coordinator& coordinator);
  void Report(uint64_t call, const internal::v1::ReportOpenTransactionsRequest& request, Coordinator& coordinator);

  void Get(uint64_t call, const v1::GetTransactionRequest& request, Coordinator& coordinator);
  void Abort(uint64_t call, const v1::AbortTransactionRequest& request, Coordinator& coordinator);
  void List(uint64_t call, const v1::ListTransactionsRequest& request);
  void ListAll(uint64_t call, const v1::ListTransactionsRequest& request, const Status& synced);
  void ListOwn(uint64_t call, const internal::v1::ListOwnTransactionsRequest& request, Coordinator& coordinator);
  void OnListed(uint64_t call, const Result<std::string>& bytes);

  const MemberContext member_;
  CoordinatorRegistry& registry_;
  CoordinatorRouter router_;
  TransactionCoordinatorClient client_;
  MarkerSender markers_;
  TransactionDriver driver_;
  CommitHandler commits_;
  std::multimap<TransactionId, WaitingBegin> waiting_begins_;  // by the previous transaction
  std::map<uint64_t, Listing> listings_;                       // by call
};

}  // namespace flotilla::broker
