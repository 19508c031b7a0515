// The rules of a transaction coordinator, and what its successor finds in the log.
#include "server/coordinator/transactions/transaction_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "server/coordinator/transactions/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::transactions {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

class TransactionTableTest : public testing::Test {
 protected:
  static constexpr coordinator::Slack kSmallSlack{.bytes = 1 << 20, .records = 50};

  TransactionTableTest() { FailOver(); }

  static std::string Outcome(const Status& status) {
    if (status.ok()) return "OK";
    return std::string(RefusalOf(status) == Refusal::kNone ? ReasonName(status.reason()) : RefusalName(RefusalOf(status)));
  }
  static TransactionId IdOf(const v1::TransactionalProducer& producer) {
    return TransactionId{static_cast<uint64_t>(producer.transaction_id())};
  }
  TransactionStore& store() { return table_->store(); }

  // Appends the changes to the log and trims it, as the runtime does. Returns how many records the changes were.
  size_t Write() {
    coordinator::RecordWriter out(store().tag(), {.offset = Offset{log_.size()}});
    store().TakeRecords(out);
    const size_t changes = out.records().size();
    store().RewriteOverdue(out);
    log_.insert(log_.end(), out.records().begin(), out.records().end());
    log_start_ = store().OldestNeeded().value_or(Offset{log_.size()}).value();
    return changes;
  }
  // Another node loads what is left of the log.
  void FailOver() {
    if (table_ != nullptr) Write();
    table_ = std::make_unique<TransactionTable>(3, random_.Fork(), kSmallSlack);
    for (uint64_t i = log_start_; i < log_.size(); ++i) ASSERT_TRUE(store().Replay(log_[i], {.offset = Offset{i}}).ok());
    table_->OnLoaded(now_);
  }
  void Pass(std::chrono::milliseconds time) {
    for (; time > 0ms; time -= 500ms) {
      now_.monotonic += std::min(time, 500ms);
      table_->Tick(now_);
    }
  }

  static v1::InitTransactionsRequest InitRequest(const std::string& name, const v1::TransactionalProducer& own = {}) {
    v1::InitTransactionsRequest request;
    request.set_transactional_id(name);
    request.set_timeout_ms(10'000);
    request.set_producer_id(own.producer_id());
    request.set_producer_epoch(own.producer_epoch());
    return request;
  }
  Result<v1::TransactionalProducer> Init(const v1::InitTransactionsRequest& request) {
    return table_->Init(request, next_producer_id_++, {}, now_);
  }
  Result<v1::TransactionalProducer> Begin(const v1::TransactionalProducer& producer) {
    v1::BeginRequest request;
    request.set_transactional_id(producer.transactional_id());
    request.set_producer_id(producer.producer_id());
    request.set_producer_epoch(producer.producer_epoch());
    request.set_previous_transaction_id(producer.transaction_id());
    return table_->Begin(request, {.user = "ann", .address = ""}, now_);
  }
  v1::TransactionalProducer Open(const std::string& name) { return *Begin(*Init(InitRequest(name))); }
  std::string End(const v1::TransactionalProducer& producer, bool commit) {
    v1::EndRequest request;
    request.set_transactional_id(producer.transactional_id());
    request.set_transaction_id(producer.transaction_id());
    request.set_commit(commit);
    return Outcome(table_->End(request, now_));
  }
  std::string Enlist(const v1::TransactionalProducer& producer, const Participant& participant) {
    return Outcome(table_->Enlist(IdOf(producer), participant, 0));
  }
  TransactionId BeginCommit() {
    Transaction transaction;
    transaction.row.set_timeout_ms(5000);
    transaction.participants.emplace(orders_, 0);
    return *table_->BeginCommit(transaction, now_);
  }
  TransactionId CommitCompletely() {
    const TransactionId id = BeginCommit();
    table_->DecideCommit(id, std::nullopt, {}, now_);
    store().Acknowledge(id, orders_);
    return id;
  }
  v1::TransactionState StateOf(TransactionId id) {
    const Result<Transaction> found = table_->Lookup("", id);
    return found.ok() ? found->row.state() : v1::TRANSACTION_STATE_UNSPECIFIED;
  }

  Random random_{1};
  const Participant orders_ = TopicPartition{.topic = Uuid::Random(random_), .partition = 2};
  const Participant billing_ = std::string("billing");
  Now now_{.monotonic = MonotonicTime(1h), .wall_ms = 1'700'000'000'000};
  uint64_t next_producer_id_ = 100;
  std::unique_ptr<TransactionTable> table_;
  std::vector<v1::Record> log_;
  uint64_t log_start_ = 0;
};

// --- Epochs

TEST_F(TransactionTableTest, ANewProducerAbortsTheOpenTransactionAndFencesTheOldProducer) {
  const v1::TransactionalProducer old = Open("a");
  EXPECT_EQ(old.producer_epoch(), 0);
  EXPECT_EQ(CoordinatorPartitionOf(IdOf(old)), 3u);
  Write();
  const v1::TransactionalProducer successor = *Init(InitRequest("a"));
  EXPECT_EQ(Write(), 1u);
  EXPECT_EQ(successor.producer_id(), old.producer_id());
  EXPECT_EQ(successor.producer_epoch(), 1);
  EXPECT_THAT(store().TakeDecided(), ElementsAre(IdOf(old)));
  EXPECT_EQ(End(old, true), "TRANSACTION_ENDED");
  EXPECT_EQ(Outcome(Begin(old).status()), "FENCED");
  EXPECT_EQ(Outcome(Init(InitRequest("a", old)).status()), "FENCED");
}

TEST_F(TransactionTableTest, ARetriedInitIsNotFencedAfterAFailover) {
  const v1::TransactionalProducer first = *Init(InitRequest("a"));
  ASSERT_EQ(Init(InitRequest("a", first))->producer_epoch(), 1);
  FailOver();
  EXPECT_EQ(Init(InitRequest("a", first))->producer_epoch(), 1);
}

TEST_F(TransactionTableTest, ARequestIdOrAConditionKeepsARetryFromRaisingTheEpoch) {
  v1::InitTransactionsRequest request = InitRequest("a");
  request.set_expected_absent(true);
  ASSERT_TRUE(Init(request).ok());
  EXPECT_EQ(Init(request).status().Detail("actual"), "0");
  request.set_expected_absent(false);
  request.set_expected_epoch(0);
  request.set_request_id("once");
  EXPECT_EQ(Init(request)->producer_epoch(), 1);
  EXPECT_EQ(Init(request)->producer_epoch(), 1);
  request.clear_request_id();
  EXPECT_EQ(Outcome(Init(request).status()), "VERSION_MISMATCH");
}

TEST_F(TransactionTableTest, AfterTheLastEpochComesANewProducerId) {
  v1::TransactionalProducer last;
  for (uint32_t epoch = 0; epoch <= limits::kProducerEpochMax; ++epoch) last = *Init(InitRequest("a"));
  ASSERT_EQ(last.producer_epoch(), 32'766);
  last = *Begin(last);
  Pass(10s);
  EXPECT_EQ(Outcome(Begin(last).status()), "FENCED");
  const v1::TransactionalProducer next = *Init(InitRequest("a", last));
  EXPECT_NE(next.producer_id(), last.producer_id());
  EXPECT_EQ(next.producer_epoch(), 0);
}

// --- Begin, Enlist and End

TEST_F(TransactionTableTest, BeginIsRepeatableAndWaitsForThePreviousMarkers) {
  const v1::TransactionalProducer fresh = *Init(InitRequest("a"));
  const v1::TransactionalProducer first = *Begin(fresh);
  EXPECT_EQ(Begin(fresh)->transaction_id(), first.transaction_id());
  EXPECT_EQ(Outcome(Begin(first).status()), "CONCURRENT_TRANSACTIONS");
  ASSERT_EQ(Enlist(first, orders_), "OK");
  ASSERT_EQ(Enlist(first, billing_), "OK");
  ASSERT_EQ(End(first, false), "OK");
  EXPECT_EQ(Outcome(Begin(fresh).status()), "VERSION_MISMATCH");
  EXPECT_FALSE(store().Acknowledge(IdOf(first), orders_));
  EXPECT_EQ(Outcome(Begin(first).status()), "CONCURRENT_TRANSACTIONS");
  EXPECT_TRUE(store().Acknowledge(IdOf(first), billing_));
  const v1::TransactionalProducer second = *Begin(first);
  EXPECT_EQ(second.transaction_count(), 2);
  EXPECT_EQ(second.abort_count(), 1);
  EXPECT_EQ(End(first, false), "OK");
  EXPECT_EQ(StateOf(IdOf(second)), v1::TRANSACTION_STATE_ONGOING);
}

TEST_F(TransactionTableTest, EveryEnlistmentIsWrittenAndNoneFollowsTheDecision) {
  const v1::TransactionalProducer producer = Open("a");
  ASSERT_EQ(Enlist(producer, orders_), "OK");
  Write();
  ASSERT_EQ(Enlist(producer, orders_), "OK");
  EXPECT_EQ(Write(), 1u);
  ASSERT_EQ(End(producer, true), "OK");
  EXPECT_EQ(table_->Enlist(IdOf(producer), orders_, 0).Detail("outcome"), "committed");
  EXPECT_EQ(Outcome(table_->Enlist(TransactionId{7}, orders_, 0)), "TRANSACTION_ENDED");
  EXPECT_EQ(Outcome(table_->Enlist(BeginCommit(), billing_, 0)), "TRANSACTION_ENDED");
}

TEST_F(TransactionTableTest, ParticipantsAreLimited) {
  const v1::TransactionalProducer producer = Open("a");
  for (size_t i = 0; i < limits::kParticipantsMax; ++i) ASSERT_EQ(Enlist(producer, std::to_string(i)), "OK");
  EXPECT_EQ(Enlist(producer, orders_), "LIMIT_EXCEEDED");
  EXPECT_EQ(Enlist(producer, std::string("0")), "OK");
}

TEST_F(TransactionTableTest, ARepeatedEndGetsTheOutcomeAfterAFailoverAndAfterEviction) {
  const v1::TransactionalProducer producer = Open("a");
  ASSERT_EQ(Enlist(producer, orders_), "OK");
  ASSERT_EQ(End(producer, true), "OK");
  FailOver();
  EXPECT_THAT(store().awaiting_markers(), ElementsAre(IdOf(producer)));
  EXPECT_EQ(End(producer, true), "OK");
  ASSERT_TRUE(store().Acknowledge(IdOf(producer), orders_));
  const TransactionId oldest_kept = CommitCompletely();
  for (size_t i = 1; i < limits::kOutcomesMax; ++i) CommitCompletely();
  Pass(1ms);
  FailOver();
  EXPECT_EQ(StateOf(IdOf(producer)), v1::TRANSACTION_STATE_UNSPECIFIED);
  EXPECT_EQ(StateOf(oldest_kept), v1::TRANSACTION_STATE_COMPLETE_COMMIT);
  EXPECT_EQ(End(producer, true), "OK");
  EXPECT_EQ(End(producer, false), "TRANSACTION_ENDED");
}

TEST_F(TransactionTableTest, ATransactionCannotBeEndedUnderAnotherTransactionalId) {
  v1::TransactionalProducer thief = Open("b");
  thief.set_transaction_id(Open("a").transaction_id());
  EXPECT_EQ(End(thief, false), "TRANSACTION_NOT_FOUND");
}

// --- Time

TEST_F(TransactionTableTest, ATimeoutAbortsAndTheProducerContinuesAfterInit) {
  const v1::TransactionalProducer producer = Open("a");
  Pass(9999ms);
  ASSERT_THAT(store().TakeDecided(), IsEmpty());
  Pass(1ms);
  EXPECT_EQ(table_->Lookup("a", {})->row.abort_reason(), v1::ABORT_REASON_TIMEOUT);
  EXPECT_EQ(End(producer, true), "TRANSACTION_ENDED");
  EXPECT_EQ(Outcome(Begin(producer).status()), "FENCED");
  EXPECT_EQ(Outcome(Begin(*table_->ProducerOf("a")).status()), "FENCED");
  const v1::TransactionalProducer again = *Init(InitRequest("a", producer));
  EXPECT_EQ(again.producer_epoch(), 1);
  EXPECT_TRUE(Begin(again).ok());
}

TEST_F(TransactionTableTest, TimeWithoutACoordinatorDoesNotCount) {
  const v1::TransactionalProducer producer = Open("a");
  Pass(6s);
  now_.monotonic += 24h;
  now_.wall_ms += 86'400'000;
  FailOver();
  Pass(3s);
  EXPECT_EQ(StateOf(IdOf(producer)), v1::TRANSACTION_STATE_ONGOING);
  Pass(1s);
  EXPECT_EQ(StateOf(IdOf(producer)), v1::TRANSACTION_STATE_PREPARE_ABORT);
}

TEST_F(TransactionTableTest, AnIdleTransactionalIdExpires) {
  const v1::TransactionalProducer producer = *Init(InitRequest("a"));
  Pass(limits::kTransactionalIdExpiry - 1s);
  FailOver();
  ASSERT_TRUE(table_->ProducerOf("a"));
  Pass(limits::kIdleClockWriteInterval + 1s);
  FailOver();
  EXPECT_TRUE(store().empty());
  EXPECT_EQ(Outcome(Begin(producer).status()), "FENCED");
}

TEST_F(TransactionTableTest, TheLongestIdleTransactionalIdMakesRoomButNeverAnOpenOne) {
  const v1::TransactionalProducer open = Open("open");
  ASSERT_TRUE(Init(InitRequest("oldest")).ok());
  Pass(1s);
  for (size_t i = 0; i < limits::kTransactionalIdsMax; ++i) ASSERT_TRUE(Init(InitRequest("checkpoint-" + std::to_string(i))).ok());
  FailOver();
  EXPECT_EQ(store().transactional_ids().size(), limits::kTransactionalIdsMax);
  EXPECT_FALSE(table_->ProducerOf("oldest"));
  EXPECT_EQ(End(open, true), "OK");
}

// --- Commit

TEST_F(TransactionTableTest, ACommitIsWrittenOnlyWithItsDecisionAndSequence) {
  const CommitSequence fifth{.transactional_id = "a", .sequence = 5};
  ASSERT_EQ(*table_->CheckSequence(fifth), std::nullopt);
  const TransactionId id = BeginCommit();
  EXPECT_EQ(Write(), 0u);
  table_->DecideCommit(id, fifth, {}, now_);
  EXPECT_EQ(Write(), 1u);
  FailOver();
  EXPECT_TRUE(store().Find(id)->participants.contains(orders_));
  EXPECT_EQ(*table_->CheckSequence(fifth), id);
  EXPECT_EQ(*table_->CheckSequence({.transactional_id = "a", .sequence = 9}), std::nullopt);
  EXPECT_EQ(Outcome(table_->CheckSequence({.transactional_id = "a", .sequence = 4}).status()), "OUT_OF_ORDER");
}

TEST_F(TransactionTableTest, ATransactionalIdServesEitherCommitOrAProducer) {
  table_->DecideCommit({}, CommitSequence{.transactional_id = "atomic", .sequence = 1}, {}, now_);
  EXPECT_EQ(Outcome(Init(InitRequest("atomic")).status()), "INVALID_ARGUMENT");
  Open("producer");
  EXPECT_EQ(Outcome(table_->CheckSequence({.transactional_id = "producer", .sequence = 1}).status()), "INVALID_ARGUMENT");
}

// --- Recovery

TEST_F(TransactionTableTest, AnOrphanGetsAWrittenAbortThatIsNotRemembered) {
  const TransactionId id = BeginCommit();
  EXPECT_EQ(table_->OnReported(id, orders_, now_), std::nullopt);
  ASSERT_THAT(store().TakeDecided(), IsEmpty());
  FailOver();
  EXPECT_EQ(table_->OnReported(id, orders_, now_), std::nullopt);
  EXPECT_EQ(Write(), 1u);
  EXPECT_THAT(store().TakeDecided(), ElementsAre(id));
  EXPECT_EQ(table_->OnReported(id, billing_, now_), (TransactionMarker{.id = id, .outcome = TransactionOutcome::kAborted}));
  EXPECT_EQ(StateOf(id), v1::TRANSACTION_STATE_UNSPECIFIED);
  ASSERT_TRUE(store().Acknowledge(id, orders_));
  FailOver();
  EXPECT_TRUE(store().empty());
}

TEST_F(TransactionTableTest, ACompleteTransactionThatIsReportedGetsItsOwnMarkerAgain) {
  const TransactionId id = CommitCompletely();
  EXPECT_EQ(table_->OnReported(id, orders_, now_), (TransactionMarker{.id = id, .outcome = TransactionOutcome::kCommitted}));
}

TEST_F(TransactionTableTest, ALoadWritesOneRecordUnlessThereAreNoTransactions) {
  EXPECT_EQ(Write(), 0u);
  Open("a");
  FailOver();
  EXPECT_EQ(Write(), 1u);
}

TEST_F(TransactionTableTest, AnOpenTransactionKeepsItsParticipantsWhileTheLogIsTrimmed) {
  const v1::TransactionalProducer producer = Open("a");
  ASSERT_EQ(Enlist(producer, orders_), "OK");
  for (int i = 0; i < 500; ++i) {
    ASSERT_EQ(Enlist(producer, billing_), "OK");
    Write();
  }
  EXPECT_GT(log_start_, 400u);
  FailOver();
  EXPECT_EQ(store().Find(IdOf(producer))->participants, (Participants{{orders_, 0}, {billing_, 0}}));
}

TEST_F(TransactionTableTest, ADamagedRecordFailsTheLoad) {
  v1::Record damaged;
  damaged.set_value("\xff");
  EXPECT_EQ(Outcome(store().Replay(damaged, {})), "DATA_LOSS");
}

}  // namespace
}  // namespace flotilla::transactions
