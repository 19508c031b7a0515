// What the next coordinator finds in the log, and how large the log grows.
#include "tests/unit/queues/scene.h"

namespace flotilla::queues {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

class QueueLogTest : public QueueScene {};

TEST_F(QueueLogTest, ALeaseRestartsWithItsRemainingTimeWhateverTheClocks) {
  for (const std::chrono::hours jump : {50h, -70h}) {
    Read();
    const Receipt receipt = TakeOne();
    Write();
    Pass(kLease / 2);
    now_.monotonic += jump;
    now_.wall_ms += std::chrono::milliseconds(jump).count();
    FailOver();
    Pass(kLease - 1ms);
    EXPECT_THAT(Take(), IsEmpty());
    Pass(3ms);
    const Receipt again = TakeOne();
    EXPECT_EQ(again.job, receipt.job);
    EXPECT_EQ(again.delivery, 2u);
    Done(again);
  }
}

TEST_F(QueueLogTest, AnExtensionSurvivesAFailover) {
  Read();
  const Receipt receipt = TakeOne();
  Write();
  Extend(receipt, 60'000);
  FailOver();
  Pass(59s);
  EXPECT_THAT(Take(), IsEmpty());
}

TEST_F(QueueLogTest, NoDoneJobComesAgainHoweverManyGapsThereAre) {
  for (int call = 0; call < 4; ++call) {
    ReadMany(5000);
    for (const Delivery& delivery : Take(5000)) OffsetOf(delivery.receipt) % 2 == 0 ? Done(delivery.receipt) : Retry(delivery.receipt);
    Write();
  }
  FailOver();
  Pass(1s);
  const std::vector<uint64_t> offsets = TakeOffsets(20'000);
  EXPECT_THAT(offsets, SizeIs(10'000));
  EXPECT_TRUE(std::ranges::all_of(offsets, [](uint64_t offset) { return offset % 2 == 1; }));
  EXPECT_EQ(Position(), 20'000u);
}

TEST_F(QueueLogTest, TheLogStaysShortBesideAJobThatWaits) {
  Read({}, 1h);
  for (int i = 0; i < 500; ++i) {
    Read();
    Done(TakeOne());
    Write();
    ASSERT_LT(log_.end() - log_.start(), 70u);
  }
  FailOver();
  EXPECT_EQ(Count(JobState::kWaitingForTime), 1u);
  EXPECT_EQ(counters().done, 500u);
  table().Delete("mailer");
  Write();
  EXPECT_EQ(table().OldestNeeded(), std::nullopt);
}

TEST_F(QueueLogTest, LargeRowsAreNotRewrittenWithEachWrite) {
  ReadMany(100);
  for (const Delivery& delivery : Take()) Reject(delivery.receipt, std::string(1000, 'e'));
  Write();
  const uint64_t before = log_.bytes();
  for (int i = 0; i < 20; ++i) {
    Read();
    Write();
  }
  EXPECT_LT(log_.bytes() - before, 10'000u);
}

TEST_F(QueueLogTest, AnIdleQueueIsNotBusyAndWritesNothing) {
  Read({}, 1h);
  Read();
  const Receipt receipt = TakeOne();
  FailOver();
  EXPECT_THAT(table().Busy(), ElementsAre(&queue()));
  Reject(receipt);
  Write();
  EXPECT_THAT(table().Busy(), ElementsAre(&queue()));
  WriteDeadLetters(0);
  Write();
  EXPECT_THAT(table().Busy(), IsEmpty());
  Pass(1min);
  EXPECT_THAT(Take(), IsEmpty());
  EXPECT_FALSE(table().has_changes());
}

TEST_F(QueueLogTest, ADamagedRecordIsDataLoss) {
  v1::Record record;
  record.set_value("\xff\xff");
  EXPECT_EQ(table().Replay(record, {}).reason(), Reason::kDataLoss);
  internal::v1::QueueChange change;
  change.set_queue("mailer");
  change.add_sources()->set_topic("short");
  record.set_value(change.SerializeAsString());
  EXPECT_EQ(table().Replay(record, {}).reason(), Reason::kDataLoss);
}

// Each job is a record of its own.
class QueueCutWriteTest : public QueueScene {
 protected:
  QueueCutWriteTest() : QueueScene({.record_bytes = 1}) {}

  // Writes the changes, and loads each prefix of their records.
  void ForEachCut(const std::function<void()>& check) {
    const uint64_t first = log_.end();
    ASSERT_GT(log_.WriteChanges(), 1u);
    for (uint64_t cut = log_.end(); cut > first; --cut) {
      SCOPED_TRACE(cut - first);
      log_.Load(cut, now_);
      check();
    }
  }
};

TEST_F(QueueCutWriteTest, NoJobIsSkippedOrReadTwice) {
  ReadMany(5);
  ForEachCut([&] { EXPECT_EQ(Position(), Unfinished()); });
}

TEST_F(QueueCutWriteTest, NoKeyHasTwoJobsInFlight) {
  OrderByKey();
  for (const char* key : {"a", "b", "a", "b"}) Read(key);
  const std::vector<Delivery> first = Take();
  Write();
  Done(first.at(0).receipt);
  Reject(first.at(1).receipt);
  ASSERT_THAT(Take(), SizeIs(2));
  ForEachCut([&] { EXPECT_LE(Count(JobState::kInFlight), 2u); });
}

TEST_F(QueueCutWriteTest, ARecoveryIsFollowedAgainUntilItsJobsAreGone) {
  ReadMany(5);
  Write();
  queue().FollowRecovery(0, Offset{1}, 1);
  ForEachCut([&] {
    if (queue().sources().at(0).recovery == 0) queue().FollowRecovery(0, Offset{1}, 1);
    EXPECT_EQ(Unfinished(), 1u);
    EXPECT_EQ(Position(), 1u);
  });
}

}  // namespace
}  // namespace flotilla::queues
