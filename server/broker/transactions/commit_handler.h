// Serves TransactionService.Commit on its coordinator: checks the token or sequence, appends the writes, checks again, and decides.
//
// Each batch is appended at most once per transaction. After a transient failure the transaction is aborted and the call fails with
// NO_LEADER. The node that the client called then repeats it, and that attempt has a new transaction id. Executor only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/broker/data/commit_writer.h"
#include "server/broker/groups/group_transactions.h"
#include "server/broker/transactions/transaction_driver.h"

namespace flotilla::broker {

class CommitHandler {
 public:
  // References outlive this.
  CommitHandler(const MemberContext& member, TransactionDriver& driver, CommitWriter& writer, GroupTransactions& groups)
      : member_(member), driver_(driver), writer_(writer), groups_(groups) {}

  // `group`: the coordinator's Raft group.
  void Commit(uint64_t call, const Result<GroupId>& group, const internal::v1::RawCommitRequest& request);

 private:
  struct Attempt {
    uint64_t call = 0;
    Coordinator* coordinator = nullptr;
    uint64_t generation = 0;
    transactions::Client client;
    // At most one of these two.
    std::optional<TokenCommit> token = {};
    std::optional<transactions::CommitSequence> sequence = {};
    TransactionId id = {};  // 0: not begun, or there are no writes
  };

  void Start(uint64_t call, const std::shared_ptr<const internal::v1::RawCommitRequest>& request, Coordinator& coordinator);
  void OnPrepared(Attempt attempt, Result<PreparedWrites> writes);
  void OnAppended(const Attempt& attempt, Result<std::vector<v1::ProduceResponse>> results);
  void Decide(const Attempt& attempt, std::vector<v1::ProduceResponse> results);

  // Returns the response if the token or sequence is committed already or outdated. Nothing: it may be committed now.
  Result<std::optional<v1::CommitResponse>> FindEarlyResponse(const Attempt& attempt);
  // These return true if they have ended the attempt.
  bool EndIfSettled(const Attempt& attempt);
  bool EndIfDropped(const Attempt& attempt);
  void AbortAndFail(const Attempt& attempt, v1::AbortReason reason, const Status& error);

  const MemberContext member_;
  TransactionDriver& driver_;
  CommitWriter& writer_;
  GroupTransactions& groups_;
};

}  // namespace flotilla::broker
