#include "server/broker/transactions/commit_handler.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "server/broker/routing/retry.h"
#include "server/broker/transactions/participants.h"
#include "server/broker/transactions/request_checks.h"
#include "server/coordinator/transactions/limits.h"

namespace flotilla::broker {
namespace {

// An undecided attempt can never commit, so repeating the call is safe even without a token or sequence.
Status CommitInterrupted(std::string_view why) {
  return Status(Reason::kNoLeader, "this attempt committed nothing; retry: " + std::string(why));
}

v1::CommitResponse CommittedResponse(TransactionId id, bool deduplicated) {
  v1::CommitResponse response;
  response.set_committed(true);
  response.set_transaction_id(static_cast<int64_t>(id.value()));
  response.set_deduplicated(deduplicated);
  return response;
}

}  // namespace

void CommitHandler::Commit(const CommitCall& call, Coordinator& coordinator) {
  const std::shared_ptr<const internal::v1::RawCommitRequest> request = call.shared_request();
  const Caller& client = *call.caller();
  const auto respond = [call](const Result<v1::CommitResponse>& response) { call.Respond(response); };
  Attempt attempt{.call = call,
                  .caller = {.principal = client.principal, .address = client.address, .deadline = client.deadline},
                  .done = respond,
                  .coordinator = &coordinator,
                  .generation = coordinator.generation(),
                  .client = driver_.ClientOf(call)};
  if (!request->group().empty()) {
    Result<groups::PollToken> token = groups::DecodePollToken(request->done());
    if (!token.ok()) return call.Fail(token.status());
    attempt.token =
        TokenCommit{.group = request->group(), .member = request->member(), .token = *std::move(token), .principal = call.principal()};
  } else if (!request->transactional_id().empty()) {
    attempt.sequence = transactions::CommitSequence{.transactional_id = request->transactional_id(),
                                                    .sequence = static_cast<uint64_t>(request->sequence())};
  } else if (!request->queue().empty()) {
    Result<std::vector<queues::Receipt>> receipts = ReceiptsOf(*request);
    if (!receipts.ok()) return call.Fail(receipts.status());
    JobCommit::Jobs jobs{.queue = request->queue(), .receipts = *std::move(receipts), .principal = client.principal};
    attempt.effect = std::make_shared<JobCommit>(std::move(jobs), member_.authorizer, queue_listener_);
  }
  Prepare(std::move(attempt), request);
}

void CommitHandler::CommitAsNode(Coordinator& coordinator, const std::shared_ptr<const internal::v1::RawCommitRequest>& request,
                                 std::shared_ptr<CommitEffect> effect, Duration timeout, Done done) {
  driver_.Attach(coordinator);
  Prepare({.caller = {.principal = "", .address = "", .deadline = driver_.now().monotonic + timeout},
           .done = std::move(done),
           .coordinator = &coordinator,
           .generation = coordinator.generation(),
           .client = {},
           .effect = std::move(effect)},
          request);
}

void CommitHandler::Prepare(Attempt attempt, const std::shared_ptr<const internal::v1::RawCommitRequest>& request) {
  if (EndIfSettled(attempt)) return;
  if (request->writes().empty()) return Decide(attempt, {});
  writer_.Prepare(request, std::bind_front(&CommitHandler::OnPrepared, this, std::move(attempt)));
}

void CommitHandler::OnPrepared(Attempt attempt, Result<PreparedWrites> writes) {
  if (EndIfDropped(attempt)) return;
  if (!writes.ok()) {
    if (!EndIfSettled(attempt)) AbortAndFail(attempt, v1::ABORT_REASON_WRITE_FAILED, writes.status());
    return;
  }
  if (IsAbandoned(attempt)) return attempt.done(CommitInterrupted("the deadline passed"));
  const transactions::Now now = driver_.now();
  Caller caller = attempt.caller;
  const Duration timeout = std::clamp<Duration>(caller.deadline - now.monotonic, Duration::zero(), transactions::limits::kTimeoutDefault);
  caller.deadline = now.monotonic + timeout;

  transactions::Transaction transaction;
  transaction.row.set_timeout_ms(static_cast<int32_t>(std::chrono::ceil<std::chrono::milliseconds>(timeout).count()));
  transaction.row.set_user(attempt.client.user);
  transaction.row.set_address(attempt.client.address);
  if (attempt.sequence) transaction.row.set_transactional_id(attempt.sequence->transactional_id);
  if (attempt.token) {
    transaction.row.set_group(attempt.token->group);
    transaction.row.set_member(attempt.token->member);
  }
  for (const metadata::PartitionKey& key : writes->partitions) {
    const transactions::Participant participant = transactions::TopicPartition{.topic = key.topic, .partition = key.partition};
    transaction.participants.emplace(participant, LastRecoveryOf(member_.image(), participant));
  }
  const Result<TransactionId> id = attempt.coordinator->transactions().BeginCommit(std::move(transaction), now);
  if (!id.ok()) return attempt.done(id.status());
  attempt.id = *id;
  writer_.Append(*std::move(writes), *id, caller, std::bind_front(&CommitHandler::OnAppended, this, std::move(attempt)));
}

void CommitHandler::OnAppended(const Attempt& attempt, Result<std::vector<v1::ProduceResponse>> results) {
  // A rebalance, a reset or a duplicate of this call may have come during the appends.
  if (EndIfDropped(attempt) || EndIfSettled(attempt)) return;
  if (!results.ok()) {
    const Status& error = results.status();
    const bool transient = MayRetry(error, Idempotence::kIdempotent) || IsUnanswered(error);
    return AbortAndFail(attempt, v1::ABORT_REASON_WRITE_FAILED, transient ? CommitInterrupted(error.message()) : error);
  }
  if (IsAbandoned(attempt)) {
    return AbortAndFail(attempt, v1::ABORT_REASON_TIMEOUT, CommitInterrupted("the deadline passed"));
  }
  driver_.AbortIfRecovered(*attempt.coordinator, attempt.id);
  const transactions::Transaction* transaction = attempt.coordinator->transactions().store().Find(attempt.id);
  if (transaction == nullptr || !transaction->open()) {
    const Status ended = transaction == nullptr ? transactions::TransactionEnded(attempt.id) : transactions::TransactionEnded(*transaction);
    const bool by_operator = transaction != nullptr && transaction->row.abort_reason() == v1::ABORT_REASON_OPERATOR;
    return Respond(attempt, by_operator ? ended : CommitInterrupted(ended.message()));
  }
  Decide(attempt, *std::move(results));
}

void CommitHandler::Decide(const Attempt& attempt, std::vector<v1::ProduceResponse> results) {
  v1::CommitResponse response = CommittedResponse(attempt.id, false);
  for (v1::ProduceResponse& result : results) *response.add_results() = std::move(result);
  Coordinator& coordinator = *attempt.coordinator;
  const auto decide = [&] {
    coordinator.transactions().DecideCommit(attempt.id, attempt.sequence, attempt.client, driver_.now());
    if (attempt.token) groups_.CommitToken(coordinator, *attempt.token, attempt.id);
    if (attempt.effect) attempt.effect->Apply(coordinator, response);
  };
  driver_.CommitAtomically(coordinator, decide,
                           [done = attempt.done, response](const Status& written) { written.ok() ? done(response) : done(written); });
}

Result<std::optional<v1::CommitResponse>> CommitHandler::FindEarlyResponse(const Attempt& attempt) {
  using Early = std::optional<v1::CommitResponse>;
  if (attempt.effect) return attempt.effect->Check(*attempt.coordinator);
  if (attempt.sequence) {
    const Result<std::optional<TransactionId>> committed = attempt.coordinator->transactions().CheckSequence(*attempt.sequence);
    if (!committed.ok()) return committed.status();
    return *committed ? Early(CommittedResponse(**committed, true)) : Early();
  }
  if (!attempt.token) return Early();
  FLOTILLA_ASSIGN_OR_RETURN(const groups::TokenVerdict verdict, groups_.CheckToken(*attempt.coordinator, *attempt.token));
  if (verdict.kind == groups::TokenVerdict::Kind::kValid) return Early();
  if (verdict.kind == groups::TokenVerdict::Kind::kCommitted) return Early(CommittedResponse(verdict.transaction, true));
  v1::CommitResponse outdated;
  outdated.set_message(verdict.why);
  return Early(std::move(outdated));
}

bool CommitHandler::EndIfSettled(const Attempt& attempt) {
  const Result<std::optional<v1::CommitResponse>> early = FindEarlyResponse(attempt);
  // The check may expire members, and their pending calls may find that the leadership is lost.
  if (EndIfDropped(attempt)) return true;
  if (early.ok() && !early->has_value()) return false;
  attempt.coordinator->transactions().Abort(attempt.id, v1::ABORT_REASON_FENCED, driver_.now());
  early.ok() ? Respond(attempt, **early) : Respond(attempt, early.status());
  return true;
}

// The partitions report the batches that were appended, and the next coordinator aborts them.
bool CommitHandler::EndIfDropped(const Attempt& attempt) {
  if (attempt.coordinator->generation() == attempt.generation) return false;
  attempt.done(CommitInterrupted("the coordinator moved"));
  return true;
}

void CommitHandler::AbortAndFail(const Attempt& attempt, v1::AbortReason reason, const Status& error) {
  attempt.coordinator->transactions().Abort(attempt.id, reason, driver_.now());
  // The error tells the client that nothing was committed. A deposed coordinator cannot know that of an earlier attempt.
  if (attempt.token || attempt.sequence || attempt.effect) return Respond(attempt, error);
  driver_.WhenDurable(*attempt.coordinator, [done = attempt.done, error](const Status&) { done(error); });
}

void CommitHandler::Respond(const Attempt& attempt, Result<v1::CommitResponse> response) {
  driver_.WhenSafe(*attempt.coordinator,
                   [done = attempt.done, result = std::move(response)](const Status& safe) { safe.ok() ? done(result) : done(safe); });
}

bool CommitHandler::IsAbandoned(const Attempt& attempt) const {
  return attempt.call ? attempt.call.cancelled() : attempt.caller.deadline <= driver_.now().monotonic;
}

}  // namespace flotilla::broker
