// Serves TransactionService.Commit on its coordinator: checks the token, sequence or receipts, appends the writes, checks again, and
// decides.
//
// Each batch is appended at most once per transaction. After a transient failure the transaction is aborted and the call fails with
// NO_LEADER. The node that the client called then repeats it, and that attempt has a new transaction id. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "server/broker/data/commit_writer.h"
#include "server/broker/groups/group_transactions.h"
#include "server/broker/service/member_context.h"
#include "server/broker/transactions/job_commit.h"
#include "server/broker/transactions/transaction_driver.h"

namespace flotilla::broker {

using CommitCall = Call<internal::v1::RawCommitRequest, v1::CommitResponse>;

class CommitHandler {
 public:
  using Done = std::function<void(const Result<v1::CommitResponse>&)>;

  // References outlive this.
  CommitHandler(const MemberContext& member, TransactionDriver& driver, CommitWriter& writer, GroupTransactions& groups)
      : member_(member), driver_(driver), writer_(writer), groups_(groups) {}

  // Call it from TransactionDriver::WhenReady.
  void Commit(const CommitCall& call, Coordinator& coordinator);
  // Commits the request's writes with `effect`, as the node itself, in one attempt. The coordinator is ready. Calls `done` once.
  void CommitAsNode(Coordinator& coordinator, const std::shared_ptr<const internal::v1::RawCommitRequest>& request,
                    std::shared_ptr<CommitEffect> effect, Duration timeout, Done done);

  void set_queue_listener(QueueListener listener) { queue_listener_ = std::move(listener); }

 private:
  struct Attempt {
    PendingCall call = {};  // empty: the node's own
    Caller caller;
    Done done;
    Coordinator* coordinator = nullptr;
    uint64_t generation = 0;
    transactions::Client client;
    // At most one of these three.
    std::optional<TokenCommit> token = {};
    std::optional<transactions::CommitSequence> sequence = {};
    std::shared_ptr<CommitEffect> effect = {};
    TransactionId id = {};  // 0: not begun, or there are no writes
  };

  void Prepare(Attempt attempt, const std::shared_ptr<const internal::v1::RawCommitRequest>& request);
  void OnPrepared(Attempt attempt, Result<PreparedWrites> writes);
  void OnAppended(const Attempt& attempt, Result<std::vector<v1::ProduceResponse>> results);
  void Decide(const Attempt& attempt, std::vector<v1::ProduceResponse> results);

  // Returns the response if the token, sequence or effect is committed already or outdated. Nothing: it may be committed now.
  Result<std::optional<v1::CommitResponse>> FindEarlyResponse(const Attempt& attempt);
  // These return true if they have ended the attempt.
  bool EndIfSettled(const Attempt& attempt);
  bool EndIfDropped(const Attempt& attempt);
  void AbortAndFail(const Attempt& attempt, v1::AbortReason reason, const Status& error);
  // Responds when that is safe (TransactionDriver::WhenSafe).
  void Respond(const Attempt& attempt, Result<v1::CommitResponse> response);
  // Whether the call has ended, or the deadline of the node's own attempt has passed.
  bool IsAbandoned(const Attempt& attempt) const;

  const MemberContext member_;
  TransactionDriver& driver_;
  CommitWriter& writer_;
  GroupTransactions& groups_;
  QueueListener queue_listener_;
};

}  // namespace flotilla::broker
