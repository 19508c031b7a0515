// Take, Settle and CreateQueue, called on the node that is not the queue's coordinator.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "proto/partitioner.h"
#include "server/broker/queues/record_cache.h"
#include "tests/unit/broker/broker_pair.h"
#include "tests/unit/broker/scripted_node.h"

namespace flotilla::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class WorkerCallsTest : public testing::Test {
 protected:
  using Strings = std::vector<std::string>;

  WorkerCallsTest() {
    CreateTopic("t");
    CHECK(!Call("QueueService/GetQueue", Named<v1::GetQueueRequest>()).ok());  // creates the coordinators
    via_ = NodeId{3 - CoordinatorNode().value()};
  }

  template <typename Request>
  static Request Named() {
    Request request;
    request.set_queue("q");
    return request;
  }
  GroupId CoordinatorGroup() {
    const auto partition = static_cast<size_t>(PartitionForKey("q", metadata::kCoordinatorPartitions));
    return pair_.node(via_).metadata()->FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic)->partitions[partition]->group;
  }
  NodeId CoordinatorNode() { return pair_.node(via_).LeaderOf(CoordinatorGroup()).node; }
  Result<std::string> Call(const std::string& method, const google::protobuf::MessageLite& request) {
    return pair_.Await(pair_.Begin(via_, method, request));
  }
  void CreateTopic(const std::string& name, int partitions = 1) {
    v1::CreateTopicRequest request;
    request.mutable_topic()->set_name(name);
    request.set_partition_count(partitions);
    request.set_replication_factor(1);
    const Status created = Call("AdminService/CreateTopic", request).status();
    CHECK(created.ok()) << created;
    pair_.Ticks(2);
  }
  static v1::RecordSet RecordsWith(const Strings& values) {
    v1::RecordSet set;
    for (const std::string& value : values) set.add_records()->set_value(value);
    return set;
  }
  void Produce(const Strings& values, const std::string& topic = "t", uint32_t partition = 0) {
    pair_.Produce(topic, partition, RecordsWith(values));
  }
  void ProduceDelayed(const std::string& value, const std::string& not_before) {
    v1::RecordSet set = RecordsWith({value});
    v1::Header& header = *set.mutable_records(0)->add_headers();
    header.set_key("flotilla-not-before");
    header.set_value(not_before);
    pair_.Produce("t", 0, set);
  }
  void Trim(int64_t before) {
    v1::TrimPartitionRequest request;
    request.mutable_partition()->mutable_topic()->set_name("t");
    request.set_before_offset(before);
    CHECK(Call("AdminService/TrimPartition", request).ok());
  }

  static v1::TakeRequest TakeOf(int jobs, int wait_ms = 0, const std::string& topic = "t") {
    auto request = Named<v1::TakeRequest>();
    request.add_topics(topic);
    request.set_max_jobs(jobs);
    request.set_max_wait_ms(wait_ms);
    return request;
  }
  BrokerPair::Pending BeginTake(const v1::TakeRequest& request) { return pair_.Begin(via_, "QueueService/Take", request); }
  v1::TakeResponse Await(const BrokerPair::Pending& take) { return *Decoded<v1::TakeResponse>(pair_.Await(take)); }
  v1::TakeResponse Take(const v1::TakeRequest& request) { return Await(BeginTake(request)); }
  static v1::Outcome OutcomeOf(const v1::Job& job, v1::OutcomeKind kind = v1::OUTCOME_KIND_DONE) {
    v1::Outcome outcome;
    outcome.set_receipt(job.receipt());
    outcome.set_kind(kind);
    return outcome;
  }
  v1::OutcomeResult Settle(const v1::Job& job, v1::OutcomeKind kind = v1::OUTCOME_KIND_DONE) {
    auto request = Named<v1::SettleRequest>();
    *request.add_outcomes() = OutcomeOf(job, kind);
    return Decoded<v1::SettleResponse>(Call("QueueService/Settle", request))->results(0);
  }
  static Strings Values(const v1::TakeResponse& response) {
    Strings values;
    for (const v1::Job& job : response.jobs()) values.push_back(job.value());
    return values;
  }
  static std::vector<v1::QueueNoticeKind> Notices(const v1::TakeResponse& response) {
    std::vector<v1::QueueNoticeKind> kinds;
    for (const v1::QueueNotice& notice : response.notices()) kinds.push_back(notice.kind());
    return kinds;
  }

  BrokerPair pair_;
  NodeId via_{1};
};

TEST_F(WorkerCallsTest, ATakeSettlesEarlierJobsAndLeasesTheNext) {
  Produce({"a", "b", "c"});
  const v1::TakeResponse first = Take(TakeOf(2));
  ASSERT_THAT(Values(first), ElementsAre("a", "b"));
  EXPECT_EQ(first.jobs(1).topic(), "t");
  EXPECT_EQ(first.jobs(1).offset(), 1);
  EXPECT_EQ(first.jobs(1).delivery(), 1);
  v1::TakeRequest next = TakeOf(2);
  *next.add_outcomes() = OutcomeOf(first.jobs(0));
  *next.add_outcomes() = OutcomeOf(first.jobs(1), v1::OUTCOME_KIND_RELEASE);
  const v1::TakeResponse second = Take(next);
  EXPECT_THAT(second.results(), ElementsAre(v1::OUTCOME_RESULT_APPLIED, v1::OUTCOME_RESULT_APPLIED));
  ASSERT_THAT(Values(second), ElementsAre("b", "c"));
  EXPECT_EQ(Settle(first.jobs(1)), v1::OUTCOME_RESULT_STALE);
  EXPECT_EQ(Settle(second.jobs(0)), v1::OUTCOME_RESULT_APPLIED);
  EXPECT_THAT(Values(Take(TakeOf(2))), IsEmpty());
  EXPECT_NE(CoordinatorNode(), via_);
}

TEST_F(WorkerCallsTest, AProduceWakesTheOldestWaitingTakeWithoutATick) {
  EXPECT_THAT(Values(Take(TakeOf(1))), IsEmpty());
  const BrokerPair::Pending older = BeginTake(TakeOf(10, 30'000));
  const BrokerPair::Pending newer = BeginTake(TakeOf(10, 30'000));
  pair_.Ticks(130);  // the reader's long poll is renewed meanwhile
  const int64_t produced_ms = pair_.wall_ms();
  Produce({"a"});
  EXPECT_THAT(Values(Await(older)), ElementsAre("a"));
  EXPECT_EQ(pair_.wall_ms(), produced_ms);
  EXPECT_FALSE(newer.done());
}

TEST_F(WorkerCallsTest, TheOutcomesOfAWaitingTakeAreWrittenWithTheNextLeaseOrWithinATick) {
  const auto writes = [this] { return pair_.node(CoordinatorNode()).Replica(CoordinatorGroup())->commit().value(); };
  const auto finish_and_wait = [this](const v1::Job& job) {
    v1::TakeRequest request = TakeOf(1, 30'000);
    *request.add_outcomes() = OutcomeOf(job);
    const BrokerPair::Pending take = BeginTake(request);
    pair_.Run();
    return take;
  };
  Produce({"a"});
  const v1::TakeResponse first = Take(TakeOf(1));
  const uint64_t before = writes();
  const BrokerPair::Pending waiting = finish_and_wait(first.jobs(0));
  Produce({"b"});
  const v1::TakeResponse second = Await(waiting);
  EXPECT_THAT(second.results(), ElementsAre(v1::OUTCOME_RESULT_APPLIED));
  EXPECT_EQ(writes(), before + 1);

  const BrokerPair::Pending idle = finish_and_wait(second.jobs(0));
  pair_.Ticks(1);
  EXPECT_EQ(writes(), before + 2);
  EXPECT_FALSE(idle.done());
}

TEST_F(WorkerCallsTest, ATakeWithoutAWaitGetsTheJobsOfAllPartitions) {
  CreateTopic("wide", 4);
  for (uint32_t partition = 0; partition < 4; ++partition) Produce({std::to_string(partition)}, "wide", partition);
  EXPECT_THAT(Values(Take(TakeOf(10, 0, "wide"))), testing::UnorderedElementsAre("0", "1", "2", "3"));
}

TEST_F(WorkerCallsTest, AnUnavailablePartitionHoldsBackNoOther) {
  CreateTopic("wide", 2);  // one on each node
  for (uint32_t partition = 0; partition < 2; ++partition) Produce({"a", "b"}, "wide", partition);
  pair_.LoseForwardedParts();
  EXPECT_THAT(Values(Take(TakeOf(1, 5000, "wide"))), ElementsAre("a"));
  const int64_t asked_ms = pair_.wall_ms();
  EXPECT_THAT(Values(Take(TakeOf(5, 5000, "wide"))), ElementsAre("b"));
  EXPECT_LE(pair_.wall_ms() - asked_ms, 100);
  EXPECT_THAT(Values(Take(TakeOf(5, 0, "wide"))), IsEmpty());
}

TEST_F(WorkerCallsTest, BatchesThatExceedTheCacheTogetherAreAllDelivered) {
  CreateTopic("wide", 3);
  const v1::RecordSet large = RecordsWith(Strings(30, std::string(1'000'000, 'x')));
  for (uint32_t partition = 0; partition < 3; ++partition) pair_.Produce("wide", partition, large, partition::Codec::kLz4);
  int taken = 0;
  for (int call = 0; call < 90 && taken < 90; ++call) taken += Take(TakeOf(3, 1000, "wide")).jobs_size();
  EXPECT_EQ(taken, 90);
}

TEST_F(WorkerCallsTest, ATopicThatIsDeletedAndCreatedAgainIsReadFromItsBeginning) {
  Produce({"a", "b"});
  ASSERT_THAT(Values(Take(TakeOf(1))), ElementsAre("a"));
  v1::DeleteTopicRequest removal;
  removal.mutable_topic()->set_name("t");
  removal.set_now(true);
  ASSERT_TRUE(Call("AdminService/DeleteTopic", removal).ok());
  const v1::TakeResponse purged = Take(TakeOf(1, 5000));
  EXPECT_THAT(Values(purged), IsEmpty());
  EXPECT_THAT(Notices(purged), ElementsAre(v1::QUEUE_NOTICE_KIND_JOBS_LOST, v1::QUEUE_NOTICE_KIND_TOPIC_MISSING));
  CreateTopic("t");
  Produce({"c"});
  EXPECT_THAT(Values(Take(TakeOf(5))), ElementsAre("c"));
}

TEST_F(WorkerCallsTest, DelayedJobsOnAQuietTopicComeWhenTheyAreDue) {
  const int64_t due_ms = pair_.wall_ms() + 2000;
  ProduceDelayed("a", std::to_string(due_ms));
  ProduceDelayed("b", std::to_string(due_ms));
  const BrokerPair::Pending first = BeginTake(TakeOf(1, 10'000));
  const BrokerPair::Pending second = BeginTake(TakeOf(1, 10'000));
  EXPECT_THAT(Values(Await(first)), ElementsAre("a"));
  EXPECT_EQ(pair_.wall_ms(), due_ms);
  EXPECT_THAT(Values(Await(second)), ElementsAre("b"));
  EXPECT_EQ(pair_.wall_ms(), due_ms);
}

TEST_F(WorkerCallsTest, AJobWithAnInvalidDelayIsNotDelivered) {
  ProduceDelayed("a", "tomorrow");
  Produce({"b"});
  EXPECT_THAT(Values(Take(TakeOf(2))), ElementsAre("b"));
}

TEST_F(WorkerCallsTest, AnExpiredJobIsFetchedAgainAfterItsRecordWasEvicted) {
  Produce({"a"});
  v1::TakeRequest request = TakeOf(1, 30'000);
  request.set_lease_ms(12'000);
  ASSERT_THAT(Values(Take(request)), ElementsAre("a"));
  const v1::TakeResponse again = Take(request);
  ASSERT_THAT(Values(again), ElementsAre("a"));
  EXPECT_EQ(again.jobs(0).delivery(), 2);
  EXPECT_TRUE(again.jobs(0).suspect());
}

TEST_F(WorkerCallsTest, AHotKeyHoldsBackOnlyItself) {
  v1::RecordSet hot;
  for (size_t number = 0; number < queues::limits::kUnwrittenJobsMax + 100; ++number) {
    v1::Record& record = *hot.add_records();
    record.set_key("hot");
    record.set_value(std::to_string(number));
  }
  pair_.Produce("t", 0, hot);
  Produce({"other"});
  v1::TakeRequest request = TakeOf(1);
  request.mutable_settings()->set_order(v1::QUEUE_ORDER_KEY);
  const v1::TakeResponse held = Take(request);
  ASSERT_THAT(Values(held), ElementsAre("0"));
  EXPECT_THAT(Values(Take(request)), ElementsAre("other"));
  const BrokerPair::Pending next = BeginTake(TakeOf(5, 10'000));
  Settle(held.jobs(0));
  ASSERT_TRUE(next.done());
  EXPECT_THAT(Values(Await(next)), ElementsAre("1"));
}

TEST_F(WorkerCallsTest, OnlyRecordsThatAreTrimmedAfterTheQueueWasCreatedAreLost) {
  Produce({"a", "b", "c", "d", "e"});
  Trim(1);
  const v1::TakeResponse first = Take(TakeOf(1));
  ASSERT_THAT(Values(first), ElementsAre("b"));
  EXPECT_THAT(Notices(first), IsEmpty());
  Trim(4);
  pair_.Ticks(1);
  const v1::TakeResponse second = Take(TakeOf(5));
  EXPECT_THAT(Values(second), ElementsAre("e"));
  ASSERT_THAT(Notices(second), ElementsAre(v1::QUEUE_NOTICE_KIND_JOBS_LOST));
  EXPECT_THAT(second.notices(0).message(), testing::HasSubstr("lost 2 jobs"));
  EXPECT_EQ(Settle(first.jobs(0)), v1::OUTCOME_RESULT_APPLIED);
}

TEST_F(WorkerCallsTest, ACancelledTakeKeepsNoJob) {
  EXPECT_THAT(Values(Take(TakeOf(1))), IsEmpty());
  for (const NodeId node : {via_, CoordinatorNode()}) {
    const BrokerPair::Pending cancelled = pair_.Begin(node, "QueueService/Take", TakeOf(1, 30'000));
    pair_.node(node).Cancel(cancelled.ticket);
    Produce({"a"});
    const v1::TakeResponse response = Take(TakeOf(1));
    ASSERT_THAT(Values(response), ElementsAre("a"));
    EXPECT_EQ(response.jobs(0).attempt(), 1);
  }
}

TEST_F(WorkerCallsTest, ATopicThatMatchesLaterIsReadFromItsBeginning) {
  Produce({"old"});
  v1::TakeRequest request = TakeOf(5, 0, "t*");
  request.mutable_start()->set_point(v1::START_POINT_LATEST);
  EXPECT_THAT(Values(Take(request)), IsEmpty());
  CreateTopic("t2");
  Produce({"new"}, "t2");
  EXPECT_THAT(Values(Take(request)), ElementsAre("new"));
}

TEST_F(WorkerCallsTest, AWaitingTakeGetsTheJobsOfATopicThatIsCreatedMeanwhile) {
  EXPECT_EQ(RefusalOf(Call("QueueService/Take", TakeOf(1, 0, "u")).status()), Refusal::kTopicNotFound);
  Take(TakeOf(1));
  Produce({"of another topic"});
  EXPECT_THAT(Notices(Take(TakeOf(1, 0, "u"))), ElementsAre(v1::QUEUE_NOTICE_KIND_TOPIC_MISSING));
  const BrokerPair::Pending waiting = BeginTake(TakeOf(1, 30'000, "u"));
  CreateTopic("u");
  Produce({"a"}, "u");
  EXPECT_THAT(Values(Await(waiting)), ElementsAre("a"));
}

TEST_F(WorkerCallsTest, CompressedBatchesAreDeliveredAsRecords) {
  const Strings values = {std::string(100'000, 'a'), std::string(1000, 'b')};
  pair_.Produce("t", 0, RecordsWith(values), partition::Codec::kZstd);
  pair_.Produce("t", 0, RecordsWith(values), partition::Codec::kLz4);
  EXPECT_TRUE(Values(Take(TakeOf(10))) == (Strings{values[0], values[1], values[0], values[1]}));
}

TEST_F(WorkerCallsTest, UnknownFieldsOfARecordDoNotBecomeFieldsOfItsJob) {
  v1::Job forged;
  forged.set_value("a");
  forged.set_offset(7);
  v1::RecordSet set;
  ASSERT_TRUE(set.add_records()->ParseFromString(forged.SerializeAsString()));
  pair_.Produce("t", 0, set);
  const v1::TakeResponse response = Take(TakeOf(1));
  ASSERT_THAT(Values(response), ElementsAre("a"));
  EXPECT_EQ(response.jobs(0).offset(), 0);
}

TEST_F(WorkerCallsTest, AJobThatIsTooLargeFailsAnAttemptAndHoldsBackNoOther) {
  Produce({std::string(100'000, 'x'), "small"});
  v1::TakeRequest request = TakeOf(1);
  request.set_receive_bytes_max(70'000);
  const v1::TakeResponse first = Take(request);
  EXPECT_THAT(Values(first), ElementsAre("small"));
  EXPECT_THAT(Notices(first), ElementsAre(v1::QUEUE_NOTICE_KIND_NOT_RECEIVABLE));
  const v1::TakeResponse second = Take(TakeOf(1, 5000));
  ASSERT_EQ(second.jobs_size(), 1);
  EXPECT_EQ(second.jobs(0).attempt(), 2);
}

TEST_F(WorkerCallsTest, ARedrivenJobIsItsOriginalRecord) {
  Produce({"a", "b"});
  const v1::TakeResponse taken = Take(TakeOf(2));
  Settle(taken.jobs(1), v1::OUTCOME_KIND_REJECT);
  const BrokerPair::Pending waiting = BeginTake(TakeOf(2, 20'000));
  for (int tick = 0; tick < 200 && !waiting.done(); ++tick) {
    ASSERT_TRUE(Call("QueueService/RedriveQueue", Named<v1::RedriveQueueRequest>()).ok());
    pair_.Ticks(1);
  }
  const v1::TakeResponse redriven = Await(waiting);
  ASSERT_THAT(Values(redriven), ElementsAre("b"));
  EXPECT_TRUE(redriven.jobs(0).redriven());
  EXPECT_EQ(redriven.jobs(0).topic(), "t");
  EXPECT_EQ(redriven.jobs(0).offset(), 1);
  EXPECT_THAT(redriven.jobs(0).headers(), IsEmpty());
}

TEST_F(WorkerCallsTest, ADeletedQueueEndsItsTakesAndANewOneStartsAgain) {
  Produce({"a"});
  const v1::TakeResponse before = Take(TakeOf(1));
  const BrokerPair::Pending waiting = BeginTake(TakeOf(1, 30'000));
  auto removal = Named<v1::DeleteQueueRequest>();
  removal.set_force(true);
  ASSERT_TRUE(Call("QueueService/DeleteQueue", removal).ok());
  EXPECT_TRUE(waiting.done());
  EXPECT_EQ(Settle(before.jobs(0)), v1::OUTCOME_RESULT_STALE);
  EXPECT_THAT(Values(Take(TakeOf(1))), ElementsAre("a"));
  EXPECT_EQ(Settle(before.jobs(0)), v1::OUTCOME_RESULT_STALE);
}

TEST_F(WorkerCallsTest, ARunningWorkerNeitherAddsARemovedTopicNorCreatesADeletedQueue) {
  CreateTopic("u");
  Produce({"a"});
  v1::TakeRequest request = TakeOf(5);
  request.add_topics("u");
  ASSERT_EQ(Settle(Take(request).jobs(0)), v1::OUTCOME_RESULT_APPLIED);
  request.set_existing_only(true);
  auto removal = Named<v1::AlterQueueRequest>();
  removal.add_remove_topics("t");
  ASSERT_TRUE(Call("QueueService/AlterQueue", removal).ok());
  Produce({"b"}, "u");
  const v1::TakeResponse without = Take(request);
  EXPECT_THAT(Values(without), ElementsAre("b"));
  EXPECT_THAT(Notices(without), ElementsAre(v1::QUEUE_NOTICE_KIND_TOPIC_MISSING));

  auto deletion = Named<v1::DeleteQueueRequest>();
  deletion.set_force(true);
  ASSERT_TRUE(Call("QueueService/DeleteQueue", deletion).ok());
  EXPECT_EQ(RefusalOf(Call("QueueService/Take", request).status()), Refusal::kQueueNotFound);
  EXPECT_EQ(RefusalOf(Call("QueueService/GetQueue", Named<v1::GetQueueRequest>()).status()), Refusal::kQueueNotFound);
}

class AddedPartitionsTest : public WorkerCallsTest {
 protected:
  void AddPartitions(int count) {
    v1::AddPartitionsRequest request;
    request.mutable_topic()->set_name("t");
    request.set_partition_count(count);
    CHECK(Call("AdminService/AddPartitions", request).ok());
    pair_.Ticks(2);
  }
  void ProduceOfOneKey(uint32_t partition, const Strings& values) {
    v1::RecordSet set = RecordsWith(values);
    for (v1::Record& record : *set.mutable_records()) record.set_key("k");
    pair_.Produce("t", partition, set, partition::Codec::kLz4);
    pair_.Ticks(1);
  }
  // Returns the first character of each value.
  std::string FinishJobs(size_t count) {
    v1::TakeRequest request = TakeOf(10, 5000);
    request.mutable_settings()->set_order(v1::QUEUE_ORDER_KEY);
    std::string order;
    while (order.size() < count) {
      const v1::TakeResponse response = Take(request);
      if (response.jobs_size() != 1) break;
      order += response.jobs(0).value().front();
      Settle(response.jobs(0));
    }
    return order;
  }
};

TEST_F(AddedPartitionsTest, AKeyKeepsItsOrderWhereverItMoves) {
  ProduceOfOneKey(0, {"1", "2"});
  AddPartitions(3);
  ProduceOfOneKey(0, {"3"});  // from a producer that has not seen the change
  ProduceOfOneKey(2, {"4", "5"});
  ProduceOfOneKey(2, {"6"});
  AddPartitions(4);
  ProduceOfOneKey(1, {"7", "8", "9"});
  EXPECT_EQ(FinishJobs(9), "123456789");
}

TEST_F(AddedPartitionsTest, LaterRecordsDoNotUseUpTheReadAheadOfEarlierOnes) {
  AddPartitions(4);
  const auto large = [](char first) { return first + std::string(999'999, 'x'); };
  for (const char first : {'1', '2', '3'}) ProduceOfOneKey(3, Strings(3, large(first)));
  for (uint32_t partition = 0; partition < 3; ++partition) ProduceOfOneKey(partition, Strings(20, large('4')));
  EXPECT_EQ(FinishJobs(10), "1112223334");
}

TEST_F(AddedPartitionsTest, ABacklogThatIsMergedStarvesNoOtherTopic) {
  AddPartitions(2);
  CreateTopic("u");
  Produce(Strings(20, "t"));
  Produce(Strings(20, "u"), "u");
  v1::TakeRequest request = TakeOf(1, 5000);
  request.add_topics("u");
  request.mutable_settings()->set_order(v1::QUEUE_ORDER_KEY);
  Strings values;
  for (int call = 0; call < 10; ++call) values.push_back(Take(request).jobs(0).value());
  EXPECT_GE(std::ranges::count(values, "u"), 2);
  EXPECT_GE(std::ranges::count(values, "t"), 2);
}

TEST_F(AddedPartitionsTest, AnUnavailablePartitionHoldsBackTheOthers) {
  AddPartitions(2);  // one on each node
  ProduceOfOneKey(0, {"1"});
  ProduceOfOneKey(1, {"2"});
  ProduceOfOneKey(0, {"3"});
  pair_.LoseForwardedParts();
  for (int take = 0; take < 4; ++take) EXPECT_EQ(FinishJobs(1), "");
  pair_.LoseForwardedParts(false);
  EXPECT_EQ(FinishJobs(3), "123");
}

TEST_F(AddedPartitionsTest, AnUnavailablePartitionThatHasNoEarlyRecordsHoldsBackNothing) {
  AddPartitions(2);
  for (int take = 0; take < 130; ++take) ASSERT_EQ(FinishJobs(1), "");  // more than ten minutes
  pair_.LoseForwardedParts();
  for (int take = 0; take < 4; ++take) EXPECT_EQ(FinishJobs(1), "");
  pair_.LoseForwardedParts(false);
  for (uint32_t partition = 0; partition < 2; ++partition) ProduceOfOneKey(partition, {"a"});
  pair_.LoseForwardedParts();
  EXPECT_EQ(FinishJobs(1), "a");
}

TEST_F(WorkerCallsTest, AQueueIsCreatedOnceAndKeepsItsOrder) {
  auto create = Named<v1::CreateQueueRequest>();
  create.add_topics("t");
  create.set_request_id("first");
  EXPECT_EQ(Decoded<v1::CreateQueueResponse>(Call("QueueService/CreateQueue", create))->settings().dead_letter_topic(), "q.dead");
  EXPECT_TRUE(Call("QueueService/CreateQueue", create).ok());
  create.set_request_id("second");
  EXPECT_EQ(RefusalOf(Call("QueueService/CreateQueue", create).status()), Refusal::kQueueExists);
  v1::TakeRequest ordered = TakeOf(1);
  ordered.mutable_settings()->set_order(v1::QUEUE_ORDER_KEY);
  EXPECT_EQ(RefusalOf(Call("QueueService/Take", ordered).status()), Refusal::kQueueExists);
  EXPECT_EQ(Call("QueueService/Take", TakeOf(1, 0, "q.dead")).status().reason(), Reason::kInvalidArgument);
  EXPECT_EQ(Call("QueueService/Take", TakeOf(10'001)).status().reason(), Reason::kLimitExceeded);
}

TEST(RecordCacheTest, ItKeepsTheNewestRangeAndEvictsTheLeastRecentlyUsed) {
  const ManualClock clock;
  const TickClock time(clock, std::chrono::milliseconds(50));
  RecordCache cache(time, 100);
  const auto insert = [&cache](uint64_t first, uint64_t end, size_t bytes) {
    cache.Insert({}, std::make_shared<const RecordRange>(
                         RecordRange{.topic = "t", .first = Offset{first}, .end = Offset{end}, .memory_bytes = bytes}));
  };
  const auto end_of = [&cache](uint64_t offset) {
    const RecordCache::Range range = cache.Find({}, Offset{offset});
    return range == nullptr ? 0 : range->end.value();
  };
  insert(2, 4, 40);
  insert(0, 10, 40);  // replaces the range that it contains
  insert(20, 30, 40);
  EXPECT_EQ(end_of(3), 10u);
  EXPECT_EQ(end_of(10), 0u);
  insert(30, 40, 40);
  EXPECT_EQ(end_of(20), 0u);
  EXPECT_EQ(end_of(0), 10u);
  insert(50, 60, 1000);
  EXPECT_EQ(end_of(0), 0u);
  EXPECT_EQ(end_of(59), 60u);
}

}  // namespace
}  // namespace flotilla::broker
