// The ledger detects each kind of anomaly, and accepts a correct history.
#include "tests/sim/broker/transaction_ledger.h"

#include <gmock/gmock.h>

namespace flotilla::sim::broker {
namespace {

class TransactionLedgerTest : public testing::Test {
 protected:
  // A transaction of one record, whose number equals the transaction's.
  uint64_t Commit(const TransactionLedger::Record& record) {
    const uint64_t transaction = ledger_.Begin();
    ledger_.Write(transaction, record);
    ledger_.Committed(transaction);
    return transaction;
  }
  void ExpectViolated(const char* rule) { EXPECT_THAT(verdict_.first(), testing::HasSubstr(rule)); }

  const TransactionLedger::TopicPartition in_{"in", 0};
  const TransactionLedger::TopicPartition out_{"out", 0};
  Verdict verdict_;
  TransactionLedger ledger_{verdict_};
};

TEST_F(TransactionLedgerTest, AnInputNeedsItsOutputAndACommittedOffset) {
  const uint64_t input = Commit({.partition = in_});
  ledger_.Fetched(in_, 0, 4, {{3, input}});
  EXPECT_THAT(ledger_.MissingOutput("g", in_, 4), testing::HasSubstr("no output"));
  ledger_.Saw(out_, 0, Commit({.partition = out_, .group = "g", .input = input}));
  EXPECT_THAT(ledger_.MissingOutput("g", in_, 3), testing::HasSubstr("an output"));
  EXPECT_EQ(ledger_.MissingOutput("g", in_, 4), "");
  EXPECT_TRUE(verdict_.ok());
}

TEST_F(TransactionLedgerTest, OneVisibleRecordRequiresTheOthers) {
  const uint64_t transaction = ledger_.Begin();
  const uint64_t first = ledger_.Write(transaction, {.partition = in_});
  ledger_.Write(transaction, {.partition = out_});
  ledger_.CommitRequested(transaction);
  EXPECT_EQ(ledger_.MissingRecord(), "");
  ledger_.Saw(in_, 0, first);
  EXPECT_THAT(ledger_.MissingRecord(), testing::HasSubstr("record 2"));
}

TEST_F(TransactionLedgerTest, DetectsAReadOfAnOpenTransaction) {
  ledger_.Saw(in_, 0, ledger_.Write(ledger_.Begin(), {.partition = in_}));
  ExpectViolated("only committed records are read");
}

TEST_F(TransactionLedgerTest, DetectsADuplicate) {
  const uint64_t record = Commit({.partition = in_});
  ledger_.Fetched(in_, 0, 2, {{0, record}, {1, record}});
  ExpectViolated("a transaction is visible once");
}

TEST_F(TransactionLedgerTest, DetectsASkippedRecord) {
  ledger_.Fetched(in_, 0, 1, {});
  ledger_.Saw(in_, 0, Commit({.partition = in_}));
  ExpectViolated("committed readers agree");
}

TEST_F(TransactionLedgerTest, DetectsASecondOutput) {
  const uint64_t input = Commit({.partition = in_});
  for (const int64_t offset : {0, 1}) ledger_.Saw(out_, offset, Commit({.partition = out_, .group = "g", .input = input}));
  ExpectViolated("each input is processed once");
}

TEST_F(TransactionLedgerTest, DetectsAnAbortedTombstoneThatDeletedItsKey) {
  Commit({.partition = in_, .key = "k"});
  const uint64_t aborted = ledger_.Begin();
  ledger_.Write(aborted, {.partition = in_, .key = "k", .tombstone = true});
  ledger_.Aborted(aborted);
  ledger_.LookedUp("k", ledger_.LatestCommitted("k"), 0);
  ExpectViolated("a key has its latest committed value");
}

}  // namespace
}  // namespace flotilla::sim::broker
