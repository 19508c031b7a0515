// Members of a group against a broker in memory, over real connections.
#include "client/cpp/group_consumer.h"

#include <gmock/gmock.h>

#include <atomic>
#include <functional>
#include <thread>

#include "client/cpp/producer.h"
#include "tests/unit/client/fake_broker.h"
#include "tests/unit/client/fake_groups.h"

namespace flotilla::client {
namespace {

using flotilla::testing::FakeBroker;
using flotilla::testing::FakeGroups;
using flotilla::testing::FakeLog;
using flotilla::testing::MakeError;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

constexpr Duration kWaitTimeout = std::chrono::seconds(20);
constexpr Duration kMoment = std::chrono::milliseconds(300);

// As group_consumer.h has it.
Error Work(Client& client, const std::atomic<bool>& running,
           const std::function<void(std::optional<std::string_view> key, std::optional<std::string_view> value)>& Handle) {
  auto worker = GroupConsumer::Open(client, {.group = "billing", .topics = {"orders"}});
  while (running) {
    auto records = (*worker)->Next(std::chrono::seconds(1));
    if (!records.ok()) return records.error();
    for (RecordCursor cursor(*records); cursor.Next();) Handle(cursor.key(), cursor.value());
  }
  return (*worker)->Close();
}

class GroupConsumerTest : public ::testing::Test {
 protected:
  GroupConsumerTest() { log->CreateTopic("orders", 2); }

  std::unique_ptr<GroupConsumer> Open(GroupConsumerOptions options = {}) {
    options.group = "billing";
    options.topics = {"orders"};
    auto consumer = GroupConsumer::Open(client, options);
    EXPECT_TRUE(consumer.ok()) << consumer.error();
    return *std::move(consumer);
  }
  void Write(int32_t partition, const std::vector<std::string>& values) {
    auto producer = Producer::Open(client, {.topic = "orders"});
    ASSERT_TRUE(producer.ok()) << producer.error();
    for (const std::string& value : values) ASSERT_TRUE((*producer)->Send({.value = value}, {.partition = partition}).ok());
    ASSERT_TRUE((*producer)->Close().ok());
  }
  static std::vector<std::string> ValuesOf(const FetchedMessage& message) {
    std::vector<std::string> values;
    for (RecordCursor cursor(message); cursor.Next();) values.emplace_back(cursor.value().value_or(""));
    return values;
  }
  // Until so many values have come.
  std::vector<std::string> Read(GroupConsumer& consumer, size_t count, Duration wait_timeout = kWaitTimeout) {
    std::vector<std::string> values;
    const MonotonicTime give_up = client.clock().Now() + wait_timeout;
    while (values.size() < count && client.clock().Now() < give_up) {
      const auto records = consumer.Next(std::chrono::milliseconds(50));
      if (!records.ok()) {
        ADD_FAILURE() << records.error();
        break;
      }
      for (std::string& value : ValuesOf(*records)) values.push_back(std::move(value));
    }
    return values;
  }
  template <typename Condition>
  bool WaitUntil(Condition condition) {
    const MonotonicTime give_up = client.clock().Now() + kWaitTimeout;
    while (!condition() && client.clock().Now() < give_up) std::this_thread::sleep_for(std::chrono::milliseconds(5));
    return condition();
  }
  int64_t Committed(int32_t partition) { return broker.groups().Committed("billing", "orders", partition); }

  const std::shared_ptr<FakeLog> log = std::make_shared<FakeLog>();
  FakeBroker broker{log};
  Client client{{.brokers = {broker.address()}}};
};

TEST_F(GroupConsumerTest, ARejoiningMemberResumesAtTheCommittedOffset) {
  Write(0, {"a", "b"});
  Write(1, {"c"});
  const auto first = Open();
  EXPECT_THAT(Read(*first, 3), UnorderedElementsAre("a", "b", "c"));
  ASSERT_TRUE(first->Close().ok());
  EXPECT_EQ(Committed(0), 2);
  EXPECT_EQ(Committed(1), 1);
  EXPECT_EQ(broker.groups().members("billing"), 0U);
  Write(0, {"d"});
  EXPECT_THAT(Read(*Open(), 1), ElementsAre("d"));
}

TEST_F(GroupConsumerTest, TheExampleOfTheManualWorks) {
  Write(0, {"a", "b"});
  std::atomic<bool> running{true};
  std::vector<std::string> seen;
  const Error error = Work(client, running, [&](std::optional<std::string_view>, std::optional<std::string_view> value) {
    seen.emplace_back(*value);
    running = seen.size() < 2;
  });
  EXPECT_TRUE(error.ok()) << error;
  EXPECT_THAT(seen, ElementsAre("a", "b"));
  EXPECT_EQ(Committed(0), 2);
}

TEST_F(GroupConsumerTest, ProcessedRecordsAreAutoCommitted) {
  Write(0, {"a", "b"});
  const auto consumer = Open({.commit_every = std::chrono::milliseconds(10)});
  Read(*consumer, 2);
  EXPECT_LE(Committed(0), 0) << "it is delivered and not yet processed";
  EXPECT_THAT(Read(*consumer, 1, kMoment), IsEmpty());
  EXPECT_TRUE(WaitUntil([&] { return Committed(0) == 2; }));
}

TEST_F(GroupConsumerTest, AFailedRecordIsRedelivered) {
  Write(0, {"a", "b", "c"});
  try {
    const auto consumer = Open({.records_max = 1});
    const Error ended = consumer->Run([&](const FetchedMessage& records) {
      if (ValuesOf(records).front() == "b") throw std::runtime_error("cannot handle b");
    });
    FAIL() << ended;
  } catch (const std::runtime_error& error) {
    EXPECT_STREQ(error.what(), "cannot handle b");
  }
  EXPECT_EQ(Committed(0), 1);
  EXPECT_THAT(Read(*Open(), 2), ElementsAre("b", "c"));
}

TEST_F(GroupConsumerTest, StopEndsRunAndWhatWasHandledIsCommitted) {
  Write(0, {"a", "b"});
  auto consumer = Open();
  std::vector<std::string> seen;
  const Error ended = consumer->Run([&](const FetchedMessage& records) {
    seen = ValuesOf(records);
    consumer->Stop();
  });
  EXPECT_TRUE(ended.ok()) << ended;
  EXPECT_THAT(seen, ElementsAre("a", "b"));
  consumer.reset();
  EXPECT_EQ(Committed(0), 2);
}

TEST_F(GroupConsumerTest, ARebalanceWaitsUntilDeliveredRecordsAreProcessed) {
  Write(0, {"a", "b"});
  Write(1, {"c", "d"});
  std::vector<GroupPlace> revoked;
  GroupConsumer* committing = nullptr;
  GroupConsumerOptions options{.auto_commit = false};
  options.on_revoked = [&](const std::vector<GroupPlace>& places) {
    revoked.insert(revoked.end(), places.begin(), places.end());
    const Error error = committing->Commit();
    EXPECT_TRUE(error.ok()) << error;
  };
  const auto first = Open(options);
  committing = first.get();
  EXPECT_EQ(Read(*first, 4).size(), 4U);
  const auto second = Open();
  EXPECT_THAT(second->Places(), IsEmpty());
  ASSERT_TRUE(WaitUntil([&] { return first->Places().size() == 1; })) << "it stops reading at once";
  EXPECT_THAT(Read(*second, 1, kMoment), IsEmpty()) << "and lets go once it has committed";
  EXPECT_THAT(Read(*first, 1, kMoment), IsEmpty());
  ASSERT_EQ(revoked.size(), 1U);
  Write(0, {"e"});
  Write(1, {"f"});
  std::vector<std::string> values = Read(*first, 1);
  for (const std::string& value : Read(*second, 1)) values.push_back(value);
  EXPECT_THAT(values, UnorderedElementsAre("e", "f"));
}

TEST_F(GroupConsumerTest, ARunningMemberFollowsAReset) {
  Write(0, {"a", "b", "c"});
  const auto consumer = Open();
  EXPECT_EQ(Read(*consumer, 3).size(), 3U);
  broker.groups().Reset("billing", "orders", 0, 1);
  EXPECT_THAT(Read(*consumer, 2), ElementsAre("b", "c"));
  ASSERT_TRUE(consumer->Commit().ok());
  EXPECT_EQ(Committed(0), 3);
}

TEST_F(GroupConsumerTest, PartitionsArePausedAndSought) {
  Write(0, {"a", "b"});
  Write(1, {"c"});
  const auto consumer = Open();
  ASSERT_TRUE(consumer->Pause("orders", 0).ok());
  EXPECT_THAT(Read(*consumer, 2, kMoment), ElementsAre("c"));
  ASSERT_TRUE(consumer->Resume("orders", 0).ok());
  EXPECT_THAT(Read(*consumer, 2), ElementsAre("a", "b"));
  ASSERT_TRUE(consumer->Seek("orders", 0, 1).ok());
  EXPECT_THAT(Read(*consumer, 1), ElementsAre("b"));
  EXPECT_EQ(consumer->Seek("orders", 7, 1).reason(), reasons::kPartitionNotFound);
}

TEST_F(GroupConsumerTest, APartOfABatchIsCommittedManually) {
  Write(0, {"a", "b", "c"});
  auto consumer = Open();
  EXPECT_EQ(Read(*consumer, 3).size(), 3U);
  ASSERT_TRUE(consumer->Commit("orders", 0, 2).ok());
  consumer.reset();
  EXPECT_EQ(Committed(0), 2);
}

TEST_F(GroupConsumerTest, CaughtUpIsReportedWhenAllWasReturned) {
  Write(0, {"a"});
  const auto consumer = Open();
  EXPECT_FALSE(consumer->caught_up());
  std::vector<std::string> values;
  while (!consumer->caught_up()) {
    for (const std::string& value : Read(*consumer, 1, std::chrono::milliseconds(20))) values.push_back(value);
  }
  EXPECT_THAT(values, ElementsAre("a"));
}

TEST_F(GroupConsumerTest, AnExpiredSessionReportsLostPartitionsAndRejoins) {
  Write(0, {"a", "b", "c"});
  std::vector<GroupPlace> lost;
  GroupConsumerOptions options;
  options.on_lost = [&](const std::vector<GroupPlace>& places) { lost = places; };
  const auto consumer = Open(options);
  EXPECT_EQ(Read(*consumer, 3).size(), 3U);
  broker.groups().EndSessions("billing", 1);
  const auto records = consumer->Next(kWaitTimeout);
  ASSERT_TRUE(records.ok()) << records.error();
  EXPECT_EQ(lost.size(), 2U);
  EXPECT_THAT(ValuesOf(*records), ElementsAre("a")) << "it may have killed its worker: it comes alone";
  EXPECT_THAT(Read(*consumer, 2), ElementsAre("b", "c"));
}

TEST_F(GroupConsumerTest, AReplacedMemberGetsAnError) {
  const auto consumer = Open();
  broker.groups().RefuseJoins(MakeError(v1::ERROR_REASON_MEMBER_REPLACED, 9, v1::RETRY_NEVER, "another process has this place"));
  Result<FetchedMessage> records = FetchedMessage{};
  EXPECT_TRUE(WaitUntil([&] { return !(records = consumer->Next(Duration::zero())).ok(); }));
  EXPECT_EQ(records.error().reason(), "MEMBER_REPLACED");
}

TEST_F(GroupConsumerTest, AMemberThatIsDeniedGetsTheErrorInsteadOfRecords) {
  const auto consumer = Open();
  broker.groups().RefuseJoins(MakeError(v1::ERROR_REASON_PERMISSION_DENIED, 7, v1::RETRY_NEVER, "no grant"));
  Write(0, {"a"});
  ASSERT_TRUE(WaitUntil([&] { return !consumer->refusal().ok(); }));
  EXPECT_EQ(consumer->Next(kWaitTimeout).error().reason(), "PERMISSION_DENIED");
}

TEST_F(GroupConsumerTest, AnOffsetFromBeforeAResetIsNotCommitted) {
  Write(0, {"a", "b", "c"});
  const auto consumer = Open({.auto_commit = false});
  EXPECT_EQ(Read(*consumer, 3).size(), 3U);
  broker.groups().Reset("billing", "orders", 0, 1);
  ASSERT_TRUE(WaitUntil([&] { return consumer->Places().front().offset == 1; }));
  EXPECT_EQ(consumer->StoreOffset("orders", 0, 3).reason(), reasons::kPartitionNotFound);
  EXPECT_EQ(consumer->Commit().reason(), reasons::kFenced);
  EXPECT_THAT(Read(*consumer, 2), ElementsAre("b", "c"));
  EXPECT_EQ(Committed(0), 1);
  ASSERT_TRUE(consumer->StoreOffset("orders", 0, 2).ok());
  EXPECT_TRUE(WaitUntil([&] { return Committed(0) == 2; }));
}

TEST_F(GroupConsumerTest, UntilEndEndsBesideAWriter) {
  Write(0, {"a"});
  const auto consumer = Open({.until_end = true});
  std::vector<std::string> seen;
  const Error error = consumer->Run([&](const FetchedMessage& records) {
    for (const std::string& value : ValuesOf(records)) seen.push_back(value);
    Write(0, {"later"});
  });
  EXPECT_TRUE(error.ok()) << error;
  EXPECT_THAT(seen, ElementsAre("a"));
}

TEST_F(GroupConsumerTest, AMemberIsNotCaughtUpWhileAPartitionIsWithheld) {
  const auto consumer = Open();
  ASSERT_TRUE(WaitUntil([&] { return consumer->Next(Duration::zero()).ok() && consumer->caught_up(); }));
  broker.groups().Withhold(1);
  EXPECT_TRUE(WaitUntil([&] { return !consumer->caught_up(); }));
  broker.groups().Withhold(0);
  EXPECT_TRUE(WaitUntil([&] { return consumer->caught_up(); }));
}

TEST_F(GroupConsumerTest, CommitsThatTakeLongerThanTheirIntervalHoldUpNoHeartbeat) {
  const auto consumer = Open({.auto_commit = false, .commit_every = std::chrono::milliseconds(1)});
  ASSERT_TRUE(WaitUntil([&] { return consumer->Next(Duration::zero()).ok() && consumer->caught_up(); }));
  std::atomic<int64_t> offset = 0;
  const auto store = [&] { return consumer->StoreOffset("orders", 0, ++offset); };
  broker.groups().BeforeCommit([&] {
    EXPECT_TRUE(store().ok());
    std::this_thread::sleep_for(std::chrono::milliseconds(5));  // the latency of the commit
  });
  ASSERT_TRUE(store().ok());
  EXPECT_TRUE(WaitUntil([&] { return Committed(0) > 0; }));
  for (const int32_t withheld : {1, 0}) {  // each takes a JoinGroup to learn
    broker.groups().Withhold(withheld);
    EXPECT_TRUE(WaitUntil([&] { return consumer->caught_up() == (withheld == 0); }));
  }
  broker.groups().BeforeCommit([] {});
  EXPECT_TRUE(WaitUntil([&] { return Committed(0) == offset; }));
}

TEST_F(GroupConsumerTest, AMemberIsNotAtItsEndWhileAPartitionIsWithheld) {
  const auto consumer = Open({.until_end = true});
  ASSERT_TRUE(WaitUntil([&] { return consumer->Next(Duration::zero()).ok() && consumer->at_end(); }));
  broker.groups().Withhold(1);
  EXPECT_TRUE(WaitUntil([&] { return !consumer->at_end(); }));
  broker.groups().Withhold(0);
  EXPECT_TRUE(WaitUntil([&] { return consumer->at_end(); }));
}

TEST_F(GroupConsumerTest, AHandlerThatHangsLosesItsPartitions) {
  Write(0, {"a"});
  const auto consumer = Open({.handling_max = std::chrono::milliseconds(100)});
  EXPECT_EQ(Read(*consumer, 1).size(), 1U);
  EXPECT_TRUE(WaitUntil([&] { return broker.groups().waiting() == 0; })) << "nothing prolongs its session";
  broker.groups().EndSessions("billing", 0);
  EXPECT_THAT(Read(*consumer, 1), ElementsAre("a")) << "and the record comes again";
}

TEST_F(GroupConsumerTest, AnOlderClusterIsReportedAsUnsupported) {
  broker.groups().RefuseJoins(MakeError(v1::ERROR_REASON_UNSUPPORTED, 12, v1::RETRY_NEVER, "raise the feature level"));
  const auto consumer = GroupConsumer::Open(client, {.group = "billing", .topics = {"orders"}});
  EXPECT_EQ(consumer.error().reason(), "UNSUPPORTED");
}

}  // namespace
}  // namespace flotilla::client
