// TransactionService, and the calls that participants make to the coordinators. README.md has the flows. Executor only.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/broker/coordinators/coordinator_router.h"
#include "server/broker/coordinators/parked_calls.h"
#include "server/broker/service/member_context.h"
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
  using InitTransactionsCall = Call<v1::InitTransactionsRequest, v1::InitTransactionsResponse>;
  using BeginCall = Call<v1::BeginRequest, v1::BeginResponse>;
  using EndCall = Call<v1::EndRequest, v1::EndResponse>;
  using GetTransactionCall = Call<v1::GetTransactionRequest, v1::GetTransactionResponse>;
  using AbortTransactionCall = Call<v1::AbortTransactionRequest, v1::AbortTransactionResponse>;
  using ListTransactionsCall = Call<v1::ListTransactionsRequest, v1::ListTransactionsResponse>;
  using ListOwnCall = Call<internal::v1::ListOwnTransactionsRequest, v1::ListTransactionsResponse>;
  using EnlistCall = Call<internal::v1::EnlistRequest, internal::v1::EnlistResponse>;
  using ReportCall = Call<internal::v1::ReportOpenTransactionsRequest, internal::v1::ReportOpenTransactionsResponse>;
  // A Begin that waits for the markers of the previous transaction.
  struct WaitingBegin {
    BeginCall call;
  };
  template <typename Handle>
  using Handler = void (TransactionCalls::*)(const Handle& call, Coordinator& coordinator);

  // Completes `route`, so that `handler` runs on the loaded coordinator of the request.
  template <typename Handle>
  CoordinatorRouter::Route<Handle> RouteToTable(Handler<Handle> handler, CoordinatorRouter::Route<Handle> route = {});
  template <typename Request>
  Result<GroupId> GroupFor(const Request& request) const;
  Result<GroupId> GroupFor(const internal::v1::RawCommitRequest& request) const;
  TransactionAudience AudienceOf(std::string principal, bool with_participants) const;

  void Commit(const CommitCall& call, Coordinator& coordinator) { commits_.Commit(call, coordinator); }
  void Init(const InitTransactionsCall& call, Coordinator& coordinator);
  void OnProducerId(const InitTransactionsCall& call, const Result<std::string>& bytes);
  void InitWith(const InitTransactionsCall& call, uint64_t unused_producer_id, Coordinator& coordinator);
  void Begin(const BeginCall& call, Coordinator& coordinator);
  void TryBegin(const BeginCall& call, raft::Tick until, Coordinator& coordinator);
  void RetryBegin(PendingCall call);
  void OnComplete(TransactionId id);
  void End(const EndCall& call, Coordinator& coordinator);

  void Enlist(const EnlistCall& call, Coordinator& coordinator);
  void Report(const ReportCall& call, Coordinator& coordinator);

  void Get(const GetTransactionCall& call, Coordinator& coordinator);
  void Abort(const AbortTransactionCall& call, Coordinator& coordinator);
  void List(const ListTransactionsCall& call);
  void ListAll(const ListTransactionsCall& call, const Status& synced);
  void ListOwn(const ListOwnCall& call, Coordinator& coordinator);

  const MemberContext member_;
  CoordinatorRegistry& registry_;
  CoordinatorRouter router_;
  TransactionCoordinatorClient client_;
  MarkerSender markers_;
  TransactionDriver driver_;
  CommitHandler commits_;
  ParkedCalls<WaitingBegin> waiting_begins_;  // by the previous transaction
};

}  // namespace flotilla::broker
