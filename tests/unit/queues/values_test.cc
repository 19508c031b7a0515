// Receipts, timers, headers and settings.
#include <limits>

#include "tests/unit/queues/scene.h"

namespace flotilla::queues {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

TEST(QueueReceiptTest, OnlyAnUnchangedReceiptDecodes) {
  const Receipt receipt{.incarnation = ~uint64_t{5}, .job = JobId{uint64_t{1} << 40}, .delivery = 3};
  const std::string bytes = Encode(receipt);
  EXPECT_EQ(*DecodeReceipt(bytes), receipt);
  for (const std::string& bad :
       {std::string(), bytes.substr(0, bytes.size() - 1), bytes + "x", "\x02" + bytes.substr(1), Encode(Receipt{})}) {
    EXPECT_EQ(DecodeReceipt(bad).status().reason(), Reason::kInvalidArgument);
  }
}

TEST(QueueJobTableTest, TheEarliestTimerKeepsALargeNumberAndTime) {
  JobTable table;
  const JobId last{(uint64_t{1} << kJobIdBits) - 1};
  table.Put(JobId{1}, {.time_ms = std::numeric_limits<int64_t>::max()});
  table.Put(JobId{2}, {.time_ms = 4'000'000'000'001});
  table.Put(last, {.time_ms = 4'000'000'000'000});
  EXPECT_EQ(table.Earliest(JobState::kWaitingForTime), std::pair(int64_t{4'000'000'000'000}, last));
  table.Erase(last);
  table.Erase(JobId{2});
  EXPECT_GT(table.Earliest(JobState::kWaitingForTime)->first, 17'000'000'000'000);
}

TEST(QueueRecordFactsTest, NotBeforeIsMillisecondsOrRfc3339RoundedUp) {
  EXPECT_EQ(*ParseNotBefore("1700000000123"), 1'700'000'000'123);
  EXPECT_EQ(*ParseNotBefore(" 0\n"), 0);
  EXPECT_EQ(*ParseNotBefore("2023-11-14T22:13:20Z"), 1'700'000'000'000);
  EXPECT_EQ(*ParseNotBefore("2023-11-14 23:13:20.0001+01:00"), 1'700'000'000'001);
  EXPECT_EQ(*ParseNotBefore("1960-01-01T00:00:00Z"), 0);
  for (const char* bad : {"", " ", "-1", "10m", "1.5", "2023-11-14", "2023-11-14T22:13:20", "infinite-future", "99999999999999999999"}) {
    EXPECT_FALSE(ParseNotBefore(bad).ok()) << bad;
  }
  EXPECT_THAT(std::string(ParseNotBefore("1700000000").status().message()), HasSubstr("looks like seconds"));
  for (const char* finer : {"1700000000123456", "1700000000123456789"}) {
    EXPECT_THAT(std::string(ParseNotBefore(finer).status().message()), HasSubstr("looks like microseconds or nanoseconds"));
  }
  // The message is stored as UTF-8.
  EXPECT_THAT(std::string(ParseNotBefore("\xff").status().message()), HasSubstr("\\xff"));
  EXPECT_TRUE(IsNotBeforeHeader("Flotilla-Not-Before"));
  EXPECT_FALSE(IsNotBeforeHeader("flotilla-not-before2"));
}

TEST(QueueRecordFactsTest, TheStoredHashOfAKeyNeverChanges) {
  EXPECT_EQ(KeyHash("mails", "ann"), 0x281af356d039c473U);
  EXPECT_NE(KeyHash("mails", "ann"), KeyHash("bills", "ann"));
}

TEST(QueueSettingsTest, TheRetryDelayDoublesUpToItsMaximum) {
  v1::QueueSettings settings = DefaultSettings();
  EXPECT_EQ(RetryDelay(settings, 1), 1s);
  EXPECT_EQ(RetryDelay(settings, 9), 256s);
  EXPECT_EQ(RetryDelay(settings, limits::kDeliveriesMax), 5min);
  settings.set_retry_delay_ms(600'000);
  EXPECT_EQ(RetryDelay(settings, 3), 10min);
}

TEST(QueueSettingsTest, ValuesOutOfRangeAreRefused) {
  EXPECT_TRUE(CheckQueueName(std::string(244, 'q')).ok());
  for (const std::string& name : {std::string(), std::string("a/b"), std::string(245, 'q')}) EXPECT_FALSE(CheckQueueName(name).ok());
  EXPECT_TRUE(CheckSettings({}).ok());
  EXPECT_TRUE(CheckSettings(DefaultSettings()).ok());
  std::vector<v1::QueueSettings> bad(5);
  bad[0].set_deliveries_max(10'001);
  bad[1].set_retry_delay_ms(-1);
  bad[2].set_retry_delay_ms_max(limits::kDelayMax.count() + 1);
  bad[3].set_in_flight_max(-1);
  bad[4].set_dead_letter_topic("a b");
  for (const v1::QueueSettings& settings : bad) EXPECT_FALSE(CheckSettings(settings).ok()) << settings.DebugString();

  v1::Outcome valid = OutcomeOf(v1::OUTCOME_KIND_RETRY);
  valid.set_receipt(Encode({.incarnation = 1, .job = JobId{1}, .delivery = 1}));
  EXPECT_TRUE(CheckOutcome(valid).ok());
  std::vector<v1::Outcome> outcomes(4, valid);
  outcomes[0].clear_receipt();
  outcomes[1].clear_kind();
  outcomes[2].set_delay_ms(-1);
  outcomes[3].set_lease_ms(99);
  for (const v1::Outcome& outcome : outcomes) EXPECT_FALSE(CheckOutcome(outcome).ok()) << outcome.DebugString();
}

}  // namespace
}  // namespace flotilla::queues
