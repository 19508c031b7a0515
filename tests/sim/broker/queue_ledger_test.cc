// The ledger detects each kind of anomaly, and accepts a correct history.
#include "tests/sim/broker/queue_ledger.h"

#include <gmock/gmock.h>

namespace flotilla::sim::broker {
namespace {

class QueueLedgerTest : public testing::Test {
 protected:
  using DeliveryId = QueueLedger::DeliveryId;
  static constexpr Time kHeld = 100;
  static constexpr uint64_t kFirstRedrivenRound = 100;

  // A record's offset is its number, and so is its first round.
  DeliveryId Write(const QueueLedger::Input& input = {}) {
    const uint64_t record = ledger_.Write(input);
    ledger_.SawInput(PositionOf(record), record);
    return {.record = record, .round = record, .delivery = 1};
  }
  static QueueLedger::Position PositionOf(uint64_t record) { return {.offset = static_cast<int64_t>(record)}; }
  static DeliveryId Again(DeliveryId id) { return {.record = id.record, .round = id.round, .delivery = id.delivery + 1}; }
  static DeliveryId Redriven(DeliveryId id) { return {.record = id.record, .round = id.round + kFirstRedrivenRound, .delivery = 1}; }
  void Deliver(const DeliveryId& id, Time now) {
    ledger_.Delivered(id, {.position = PositionOf(id.record),
                           .redriven = id.round >= kFirstRedrivenRound,
                           .asked = now,
                           .received = now,
                           .held_until = now + kHeld,
                           .wall_ms = now});
  }
  void Finish(const DeliveryId& id, Time now) {
    Deliver(id, now);
    ledger_.SendsDone(id, now + 1);
    ledger_.Done(id);
  }
  void SeeLetter(int64_t offset, const DeliveryId& id, int32_t attempts = QueueLedger::kDeliveriesMax) {
    ledger_.SawLetter(offset, {.record = id.record, .origin = PositionOf(id.record), .attempts = attempts});
  }
  void ExpectViolated(const char* rule) { EXPECT_THAT(verdict_.first(), testing::StartsWith(rule)); }

  Verdict verdict_;
  QueueLedger ledger_{verdict_, true};
};

TEST_F(QueueLedgerTest, ACorrectHistoryPassesOnceNothingIsMissing) {
  const DeliveryId first = Write({.key = "k"});
  const DeliveryId second = Write({.key = "k", .not_before_ms = 150, .has_output = true});
  ledger_.Write({});  // aborted
  Deliver(first, 0);
  Deliver(Again(first), kHeld);
  ledger_.SendsReject(Again(first), 140);
  Finish(second, 150);
  EXPECT_THAT(ledger_.Missing({}), testing::HasSubstr("neither done nor dead"));
  Finish(Redriven(first), 200);
  EXPECT_THAT(ledger_.Missing({}), testing::HasSubstr("more often than it has dead letters"));
  SeeLetter(0, first, 1);
  EXPECT_THAT(ledger_.Missing({}), testing::HasSubstr("no output"));
  ledger_.SawOutput(0, second.record);
  ledger_.SawOutput(0, second.record);
  EXPECT_EQ(ledger_.Missing({.done = 2, .dead = 1}), "");
  ledger_.CheckEnd();
  EXPECT_EQ(verdict_.first(), "");

  SeeLetter(1, first, 1);
  EXPECT_THAT(ledger_.Missing({.done = 2, .dead = 1}), testing::HasSubstr("2 dead letters"));
}

TEST_F(QueueLedgerTest, ADeliveryOfAnAbortedRecordIsFound) {
  Finish({.record = ledger_.Write({}), .round = 1, .delivery = 1}, 0);
  EXPECT_THAT(ledger_.Missing({}), testing::HasSubstr("not committed"));
}

TEST_F(QueueLedgerTest, ARedeliveryDuringAnExtendedLeaseIsFound) {
  const DeliveryId job = Write();
  Deliver(job, 0);
  Deliver(Again(job), kHeld);
  ASSERT_TRUE(verdict_.ok());
  ledger_.Extended(job, kHeld + 1);
  ExpectViolated("a job has one holder");
}

TEST_F(QueueLedgerTest, ARepeatedDeliveryNumberIsFound) {
  const DeliveryId job = Write();
  Deliver(job, 0);
  Deliver(job, 500);
  ExpectViolated("a job has one holder");
}

TEST_F(QueueLedgerTest, AShortLeaseIsFound) {
  const DeliveryId job = Write();
  Deliver(job, 0);
  ledger_.ExtensionRefused(job, kHeld - 1);
  ExpectViolated("a lease lasts");
}

TEST_F(QueueLedgerTest, ADoneOfAnOldDeliveryIsFound) {
  const DeliveryId job = Write();
  Deliver(Again(job), 500);
  Finish(job, 0);
  ExpectViolated("a done job never comes again");
}

TEST_F(QueueLedgerTest, ARecordThatIsReadTwiceIsFound) {
  const DeliveryId job = Write();
  Deliver(job, 0);
  Deliver({.record = job.record, .round = 2, .delivery = 1}, 500);
  ExpectViolated("a record is one job");
}

TEST_F(QueueLedgerTest, ARedriveOfADoneJobIsFound) {
  const DeliveryId job = Write();
  Finish(job, 0);
  Deliver(Redriven(job), 500);
  ExpectViolated("a job is done or dead");
}

TEST_F(QueueLedgerTest, ALetterOfADoneJobIsFound) {
  const DeliveryId job = Write();
  Finish(job, 0);
  SeeLetter(0, job);
  ledger_.CheckEnd();
  ExpectViolated("a job is done or dead");
}

TEST_F(QueueLedgerTest, ALetterBeforeTheLastAttemptIsFound) {
  SeeLetter(0, Write(), 1);
  ExpectViolated("attempts are counted");
}

TEST_F(QueueLedgerTest, AnEarlyJobIsFound) {
  Deliver(Write({.not_before_ms = 10}), 9);
  ExpectViolated("no job is early");
}

TEST_F(QueueLedgerTest, AnEarlyRetryIsFound) {
  const DeliveryId job = Write();
  Deliver(job, 0);
  ledger_.Retried(job, 501);
  Deliver(Again(job), 500);
  ExpectViolated("no job is early");
}

TEST_F(QueueLedgerTest, ASecondOutputIsFound) {
  const DeliveryId job = Write({.has_output = true});
  ledger_.SawOutput(0, job.record);
  ledger_.SawOutput(1, job.record);
  ExpectViolated("a job has one output");
}

TEST_F(QueueLedgerTest, AJobThatOvertakesItsKeyIsFound) {
  const DeliveryId first = Write({.key = "k"});
  const DeliveryId second = Write({.key = "k"});
  Deliver(first, 0);
  Finish(second, 200);
  Finish(Again(first), 300);
  ledger_.CheckEnd();
  ExpectViolated("the jobs of a key are in order");
}

}  // namespace
}  // namespace flotilla::sim::broker
