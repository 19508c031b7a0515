#include "client/cpp/produce_lane.h"

#include <gmock/gmock.h>

#include "flotilla/v1/errors.pb.h"
#include "flotilla/v1/records.pb.h"

namespace flotilla::client {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

const Error kLost(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kIfIdempotent, "broke");
const Error kNoLeader(ErrorCode::kUnavailable, reasons::kNoLeader, Retry::kSafe, "no leader");
const Error kOutOfOrder(ErrorCode::kFailedPrecondition, reasons::kOutOfOrder, Retry::kNever, "out of order");
const Error kUnknownProducer(ErrorCode::kFailedPrecondition, reasons::kUnknownProducer, Retry::kNever, "who?");
const Error kFenced(ErrorCode::kFailedPrecondition, reasons::kFenced, Retry::kNever, "replaced");
const Error kTooLarge(ErrorCode::kInvalidArgument, "RECORD_TOO_LARGE", Retry::kNever, "too large");

// Each batch has two records.
class ProduceLaneTest : public ::testing::Test {
 protected:
  void Add(uint64_t id) {
    auto batch = std::make_unique<ProduceBatch>();
    batch->id = id;
    batch->record_count = 2;
    batch->deadline = now + std::chrono::seconds(60);
    lane.Add(std::move(batch));
  }
  // Sends what can be sent; id and base sequence of each.
  std::vector<std::pair<uint64_t, int64_t>> SendAll() {
    std::vector<std::pair<uint64_t, int64_t>> sent;
    while (const ProduceBatch* batch = lane.NextToSend(now)) sent.emplace_back(batch->id, batch->base_sequence);
    return sent;
  }
  void Answer(uint64_t id, const Error& error = {}) { lane.OnAnswer(id, {.error = error, .base_offset = 7}, now, &settled); }
  void Lose(uint64_t id) { lane.OnLost(id, kLost, true, now, &settled); }
  std::vector<std::pair<uint64_t, std::string>> Settled() {
    std::vector<std::pair<uint64_t, std::string>> list;
    for (const SettledBatch& one : settled) list.emplace_back(one.batch->id, std::string(one.delivery.error.reason()));
    settled.clear();
    return list;
  }
  void Wait() { now += std::chrono::seconds(2); }

  MonotonicTime now{std::chrono::hours(1)};
  ProduceLane lane{{.partition = 3}, {.producer_id = 9}};
  std::vector<SettledBatch> settled;
};

using Sent = std::pair<uint64_t, int64_t>;
using Told = std::pair<uint64_t, std::string>;

TEST_F(ProduceLaneTest, SequencesCountRecordsWithoutGap) {
  for (uint64_t id = 1; id <= 3; ++id) Add(id);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(1, 0), Sent(2, 2), Sent(3, 4)));
}

TEST_F(ProduceLaneTest, AtMostFiveAreOnTheirWay) {
  for (uint64_t id = 1; id <= 7; ++id) Add(id);
  EXPECT_EQ(SendAll().size(), 5U);
  Answer(1);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(6, 10)));
}

TEST_F(ProduceLaneTest, AfterALostConnectionAllIsSentAgainUnchangedOnceNothingIsOnItsWay) {
  for (uint64_t id = 1; id <= 3; ++id) Add(id);
  SendAll();
  Lose(1);
  Wait();
  EXPECT_THAT(SendAll(), IsEmpty()) << "2 and 3 are not answered yet";
  Lose(2);
  Lose(3);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(1, 0), Sent(2, 2), Sent(3, 4)));
  EXPECT_THAT(Settled(), IsEmpty());
}

TEST_F(ProduceLaneTest, WhatIsRefusedBehindAFailedBatchIsSentAgainAfterIt) {
  for (uint64_t id = 1; id <= 3; ++id) Add(id);
  SendAll();
  Answer(1, kNoLeader);
  Answer(2, kOutOfOrder);
  Answer(3, kOutOfOrder);
  Wait();
  EXPECT_THAT(SendAll(), ElementsAre(Sent(1, 0), Sent(2, 2), Sent(3, 4)));
  EXPECT_FALSE(lane.NeedsIdentity());
}

TEST_F(ProduceLaneTest, ARetryWaitsLongerEachTime) {
  Add(1);
  SendAll();
  Answer(1, kNoLeader);
  now += std::chrono::milliseconds(20);
  EXPECT_EQ(SendAll().size(), 1U);
  Answer(1, kNoLeader);
  now += std::chrono::milliseconds(20);
  EXPECT_THAT(SendAll(), IsEmpty());
  now += std::chrono::milliseconds(20);
  EXPECT_EQ(SendAll().size(), 1U);
}

TEST_F(ProduceLaneTest, ABatchThatFailsForGoodLetsTheOthersGoOnUnderANewProducer) {
  for (uint64_t id = 1; id <= 3; ++id) Add(id);
  SendAll();
  Answer(1, kTooLarge);
  EXPECT_FALSE(lane.NeedsIdentity()) << "2 and 3 are not answered yet";
  Answer(2, kOutOfOrder);
  Answer(3, kOutOfOrder);
  EXPECT_THAT(Settled(), ElementsAre(Told(1, "RECORD_TOO_LARGE")));
  ASSERT_TRUE(lane.NeedsIdentity());
  EXPECT_THAT(SendAll(), IsEmpty());
  lane.SetIdentity({.producer_id = 10}, &settled);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(2, 0), Sent(3, 2)));
}

TEST_F(ProduceLaneTest, WhatMayBeAppendedIsNeverSentUnderAnotherProducer) {
  for (uint64_t id = 1; id <= 2; ++id) Add(id);
  SendAll();
  Answer(1, kTooLarge);
  Lose(2);
  Settled();
  lane.SetIdentity({.producer_id = 10}, &settled);
  EXPECT_THAT(Settled(), ElementsAre(Told(2, "OUTCOME_UNKNOWN")));
  EXPECT_THAT(SendAll(), IsEmpty());
}

TEST_F(ProduceLaneTest, AForgottenProducerGoesOnUnderANewIdWhenNothingIsUnclear) {
  Add(1);
  SendAll();
  Answer(1);
  Settled();
  Add(2);
  SendAll();
  Answer(2, kUnknownProducer);
  EXPECT_THAT(Settled(), IsEmpty());
  ASSERT_TRUE(lane.NeedsIdentity());
  lane.SetIdentity({.producer_id = 10}, &settled);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(2, 0)));
}

TEST_F(ProduceLaneTest, AnExpiredBatchSaysWhetherItMayBeAppended) {
  Add(1);
  Add(2);
  lane.NextToSend(now);
  now += std::chrono::minutes(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Settled(), ElementsAre(Told(1, "OUTCOME_UNKNOWN"), Told(2, "TIMED_OUT")));
}

TEST_F(ProduceLaneTest, BatchesBehindOneThatAFullDiskRefusesExpireWithThatCause) {
  for (uint64_t id = 1; id <= 3; ++id) Add(id);
  SendAll();
  Answer(1, Error(ErrorCode::kResourceExhausted, reasons::kDiskFull, Retry::kSafe, "the disk is full"));
  Answer(2, kUnknownProducer);
  Answer(3, kOutOfOrder);
  Add(4);  // never sent
  now += std::chrono::minutes(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Settled(), ElementsAre(Told(1, "DISK_FULL"), Told(2, "DISK_FULL"), Told(3, "DISK_FULL"), Told(4, "DISK_FULL")));
}

TEST_F(ProduceLaneTest, ARetryInFlightToAFullDiskIsAwaitedBeforeItExpires) {
  const Error full(ErrorCode::kResourceExhausted, reasons::kDiskFull, Retry::kSafe, "the disk is full");
  Add(1);
  SendAll();
  Answer(1, full);
  now += std::chrono::seconds(60);
  SendAll();
  lane.Expire(now, &settled);
  Answer(1, full);
  lane.Expire(now, &settled);
  EXPECT_THAT(Settled(), ElementsAre(Told(1, "DISK_FULL")));
}

TEST_F(ProduceLaneTest, AFullDiskIsNoCauseOnceABatchWasAppended) {
  Add(1);
  SendAll();
  Answer(1, Error(ErrorCode::kResourceExhausted, reasons::kDiskFull, Retry::kSafe, "the disk is full"));
  Wait();
  SendAll();
  Answer(1);
  Add(2);
  now += std::chrono::minutes(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Settled(), ElementsAre(Told(1, ""), Told(2, "TIMED_OUT")));
}

// --- Single records

using std::chrono::seconds;
using Values = std::vector<std::string>;

Error Refusal(v1::ErrorReason reason, const std::map<std::string, std::string>& metadata) {
  v1::Error error;
  error.set_code(3);
  error.set_reason(reason);
  error.set_retry(v1::RETRY_NEVER);
  error.set_message("record 7 is wrong");
  for (const auto& [key, value] : metadata) (*error.mutable_metadata())[key] = value;
  return Error::From(error);
}

// Batches with real records, whose senders are known by their values.
class RecordsOfALaneTest : public ProduceLaneTest {
 protected:
  struct Sendable {
    std::string value;
    Duration time = seconds(60);
  };
  void AddRecords(uint64_t id, const std::vector<Sendable>& records) {
    auto batch = std::make_unique<ProduceBatch>();
    v1::RecordSet set;
    for (const auto& [value, time] : records) {
      set.add_records()->set_value(value);
      const int32_t number = batch->record_count++;
      if (number == 0) batch->deadline = now + time;
      if (number > 0) batch->later_deadlines.emplace_back(number, now + time);
      batch->tags.push_back(value.size());
      batch->callbacks.emplace_back(number, [this, value = value.substr(0, 1)](const Error& error, int32_t, int64_t offset) {
        told.push_back(value + " " + (error.ok() ? std::to_string(offset) : std::string(error.reason())));
      });
    }
    batch->id = id;
    batch->records = Bytes(set.SerializeAsString());
    lane.Add(std::move(batch));
  }
  // The values of the next batch that is sent, and its id.
  Values Send(uint64_t* id = nullptr) {
    const ProduceBatch* batch = lane.NextToSend(now);
    if (batch == nullptr) return {};
    if (id != nullptr) *id = batch->id;
    v1::RecordSet set;
    EXPECT_TRUE(set.ParseFromString(std::string(batch->records.view())));
    EXPECT_EQ(set.records_size(), batch->record_count);
    Values values;
    for (const v1::Record& record : set.records()) values.push_back(record.value().substr(0, 1));
    return values;
  }
  // What the senders have heard since the last time.
  Values Told() {
    size_t bytes = 0;
    for (const SettledBatch& one : settled) {
      bytes += one.batch->records.size();
      EXPECT_EQ(one.delivery.record_count, static_cast<int32_t>(one.batch->callbacks.size()));
      EXPECT_EQ(one.batch->tags.size(), one.batch->callbacks.size());
      for (const auto& [number, callback] : one.batch->callbacks) {
        const int64_t base = one.delivery.base_offset;
        callback(one.delivery.error, 3, base < 0 ? -1 : base + number);
      }
    }
    settled_bytes += bytes;
    settled.clear();
    return std::exchange(told, {});
  }

  Values told;
  size_t settled_bytes = 0;  // every byte that was added comes back once
};

TEST_F(RecordsOfALaneTest, WhatIsNotSentInTimeLeavesItsBatch) {
  AddRecords(1, {{"a", seconds(1)}, {"b", seconds(1)}, {"c", seconds(5)}});
  now += seconds(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Told(), ElementsAre("a TIMED_OUT", "b TIMED_OUT"));
  EXPECT_THAT(Send(), ElementsAre("c"));
  Answer(1);
  EXPECT_THAT(Told(), ElementsAre("c 7"));
  EXPECT_EQ(settled_bytes, 3 * 5U);
}

TEST_F(RecordsOfALaneTest, OfWhatIsOnItsWayNobodyKnowsAndTheOthersWait) {
  AddRecords(1, {{"a", seconds(1)}, {"b", seconds(5)}, {"c", seconds(5)}});
  Send();
  now += seconds(2);
  lane.Expire(now, &settled);
  lane.Expire(now, &settled);
  EXPECT_THAT(Told(), ElementsAre("a OUTCOME_UNKNOWN"));
  Answer(1);
  EXPECT_THAT(Told(), ElementsAre("b 8", "c 9"));
  EXPECT_EQ(settled_bytes, 3 * 5U);
}

TEST_F(RecordsOfALaneTest, AnOldBatchThatMayBeAppendedIsSentOnForThoseBehindIt) {
  AddRecords(1, {{"a", seconds(1)}});
  AddRecords(2, {{"b", seconds(9)}});
  Send();
  Send();
  Lose(1);
  Lose(2);
  now += seconds(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Told(), ElementsAre("a OUTCOME_UNKNOWN"));
  EXPECT_FALSE(lane.NeedsIdentity());
  EXPECT_THAT(Send(), ElementsAre("a"));
  EXPECT_THAT(Send(), ElementsAre("b"));
  Answer(1);
  Answer(2);
  EXPECT_THAT(Told(), ElementsAre("b 7"));
  EXPECT_EQ(settled_bytes, 2 * 5U);
}

TEST_F(RecordsOfALaneTest, WhatWasSurelyRefusedAndIsTooOldIsNotSentAgain) {
  AddRecords(1, {{"a", seconds(1)}, {"b", seconds(9)}});
  Send();
  Answer(1, kNoLeader);
  now += seconds(2);
  lane.Expire(now, &settled);
  EXPECT_THAT(Told(), ElementsAre("a TIMED_OUT"));
  ASSERT_TRUE(lane.NeedsIdentity());
  lane.SetIdentity({.producer_id = 10}, &settled);
  EXPECT_THAT(Send(), ElementsAre("b"));
}

TEST_F(RecordsOfALaneTest, WhatMayBeAppendedIsNotCalledSafeWhateverTheLastAnswerSays) {
  AddRecords(1, {{"a"}});
  AddRecords(2, {{"b"}});
  Send();
  Send();
  Lose(1);
  Answer(2, kOutOfOrder);
  Wait();
  Send();
  Answer(1, kFenced);
  lane.FailAll(kFenced, &settled);
  EXPECT_THAT(Told(), ElementsAre("a OUTCOME_UNKNOWN", "b FENCED"));
}

TEST_F(RecordsOfALaneTest, RecordsThatAreTooLargeFailAloneAndInTheirTurn) {
  AddRecords(1, {{"a"}, {std::string(200, 'B')}, {"c"}, {"d"}, {std::string(300, 'E')}});
  Send();
  Answer(1, Refusal(v1::ERROR_REASON_RECORD_TOO_LARGE, {{"record", "4"}, {"value", "303"}, {"limit", "100"}}));
  EXPECT_THAT(Told(), IsEmpty()) << "a comes first";
  ASSERT_TRUE(lane.NeedsIdentity());
  lane.SetIdentity({.producer_id = 10}, &settled);
  uint64_t first = 0;
  uint64_t second = 0;
  EXPECT_THAT(Send(&first), ElementsAre("a"));
  EXPECT_THAT(Send(&second), ElementsAre("c", "d"));
  Answer(first);
  ASSERT_EQ(settled.size(), 2U);
  EXPECT_EQ(settled[1].delivery.error.message(), "the record takes 203 bytes; the limit of the topic is 100");
  EXPECT_THAT(Told(), ElementsAre("a 7", "B RECORD_TOO_LARGE"));
  Answer(second);
  EXPECT_THAT(Told(), ElementsAre("c 7", "d 8", "E RECORD_TOO_LARGE"));
  EXPECT_EQ(lane.unsettled(), 0U);
}

TEST_F(RecordsOfALaneTest, ARecordThatAnUnknownRuleRefusesFailsAlone) {
  AddRecords(1, {{"a"}, {"B"}, {"c"}});
  Send();
  Answer(1, Refusal(v1::ERROR_REASON_INVALID_ARGUMENT, {{"record", "1"}}));
  lane.SetIdentity({.producer_id = 10}, &settled);
  uint64_t first = 0;
  EXPECT_THAT(Send(&first), ElementsAre("a"));
  EXPECT_THAT(Send(), ElementsAre("c"));
  Answer(first);
  EXPECT_THAT(Told(), ElementsAre("a 7", "B INVALID_ARGUMENT"));
}

TEST_F(RecordsOfALaneTest, ABatchThatMayBeAppendedIsNotSentAgainInPartsAfterItsKeysAreRefused) {
  AddRecords(1, {{"a"}, {"b"}});
  Send();
  Lose(1);
  Wait();
  Send();
  Answer(1, Refusal(v1::ERROR_REASON_INVALID_ARGUMENT, {{"record", "0"}, {"field", "batch.records"}}));
  EXPECT_THAT(Told(), ElementsAre("a OUTCOME_UNKNOWN", "b OUTCOME_UNKNOWN"));
}

TEST_F(RecordsOfALaneTest, ABatchThatIsTooLargeForTheTopicIsDivided) {
  AddRecords(1, {{"a"}, {"b"}, {"c"}, {"d"}, {"e"}});
  Send();
  Answer(1, Refusal(v1::ERROR_REASON_LIMIT_EXCEEDED, {{"value", "25"}, {"limit", "12"}}));
  lane.SetIdentity({.producer_id = 10}, &settled);
  EXPECT_THAT(Send(), ElementsAre("a", "b"));
  EXPECT_THAT(Send(), ElementsAre("c", "d"));
  EXPECT_THAT(Send(), ElementsAre("e"));
}

TEST_F(RecordsOfALaneTest, AnotherWaveWaitsUntilItIsAllowed) {
  AddRecords(1, {{"a"}});
  auto next = std::make_unique<ProduceBatch>();
  next->id = 2;
  next->record_count = 1;
  next->wave = 1;
  next->deadline = MonotonicTime::max();
  lane.Add(std::move(next));
  EXPECT_THAT(SendAll(), ElementsAre(Sent(1, 0)));
  Answer(1);
  EXPECT_THAT(SendAll(), IsEmpty());
  lane.Allow(1);
  EXPECT_THAT(SendAll(), ElementsAre(Sent(2, 1)));
}

TEST(ProduceLaneWithoutIdempotence, DoesNotRepeatWhatMayBeAppended) {
  ProduceLane lane({.idempotent = false}, {});
  auto batch = std::make_unique<ProduceBatch>();
  batch->id = 1;
  batch->record_count = 1;
  batch->deadline = MonotonicTime::max();
  lane.Add(std::move(batch));
  ASSERT_NE(lane.NextToSend(MonotonicTime{}), nullptr);
  std::vector<SettledBatch> settled;
  lane.OnLost(1, kLost, /*sent=*/true, MonotonicTime{}, &settled);
  ASSERT_EQ(settled.size(), 1U);
  EXPECT_EQ(settled[0].delivery.error.reason(), reasons::kOutcomeUnknown);
}

}  // namespace
}  // namespace flotilla::client
