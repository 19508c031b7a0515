// The transaction coordinator of a single node, with a disk that the test controls.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "tests/unit/broker/single_node.h"

namespace flotilla::broker {
namespace {

class TransactionCallsTest : public SingleNodeTest {
 protected:
  void StartWithTopic() {
    StartAtLevel(6);
    v1::CreateTopicRequest request;
    request.mutable_topic()->set_name("t");
    request.set_partition_count(1);
    request.set_replication_factor(1);
    (*request.mutable_config())["transactions"] = "true";
    ASSERT_TRUE(Await(Call("AdminService/CreateTopic", request)).ok());
    ASSERT_TRUE(Await(Call("TransactionService/Commit", CommitOf(1))).ok());
    Ticks(2);
  }

  static v1::CommitRequest CommitOf(int64_t sequence) {
    v1::CommitRequest request;
    request.set_transactional_id("a");
    request.set_sequence(sequence);
    v1::ProduceRequest& write = *request.add_writes();
    write.mutable_topic()->set_name("t");
    write.add_items()->mutable_batch()->mutable_records()->add_records()->set_value("v");
    return request;
  }
  int64_t LastStableOffset() {
    v1::ListOffsetsRequest request;
    v1::ListOffsetsItem& item = *request.add_items();
    item.mutable_topic()->set_name("t");
    item.mutable_position()->set_point(v1::START_POINT_LATEST);
    const Pending listed = Call("ConsumeService/ListOffsets", request);
    RunWithoutDisk();
    return Decoded<v1::ListOffsetsResponse>(listed->value())->results(0).offsets().offset();
  }
};

TEST_F(TransactionCallsTest, ACommitIsAnsweredAfterTwoDiskRoundsAndVisibleAfterThree) {
  StartWithTopic();
  const Pending commit = Call("TransactionService/Commit", CommitOf(2));
  OneDiskRound();
  EXPECT_FALSE(commit->has_value());
  OneDiskRound();
  ASSERT_TRUE(commit->has_value());
  EXPECT_TRUE(Decoded<v1::CommitResponse>(**commit)->committed());
  EXPECT_EQ(LastStableOffset(), 1);
  OneDiskRound();
  EXPECT_EQ(LastStableOffset(), 2);
}

TEST_F(TransactionCallsTest, OfTwoConcurrentDuplicatesOneIsAborted) {
  StartWithTopic();
  const Pending first = Call("TransactionService/Commit", CommitOf(2));
  const Pending second = Call("TransactionService/Commit", CommitOf(2));
  const v1::CommitResponse winner = *Decoded<v1::CommitResponse>(Await(first));
  const v1::CommitResponse loser = *Decoded<v1::CommitResponse>(Await(second));
  EXPECT_FALSE(winner.deduplicated());
  EXPECT_TRUE(loser.deduplicated());
  EXPECT_EQ(loser.transaction_id(), winner.transaction_id());
  Ticks(20);
  const TransactionCounters counters = broker_->counters()->transactions;
  EXPECT_EQ(counters.committed, 2u);
  EXPECT_THAT(counters.aborted, testing::ElementsAre(testing::Pair("fenced", 1u)));
  EXPECT_EQ(counters.open + counters.awaiting_markers, 0u);
}

TEST_F(TransactionCallsTest, ADuplicateWhoseWriteFailsReportsTheCommitOfTheOtherCall) {
  StartWithTopic();
  v1::CommitRequest failing = CommitOf(2);
  failing.mutable_writes(0)->mutable_topic()->set_name("deleted");
  // A large request is validated on a reader thread, which does not run until the other call has committed.
  failing.mutable_writes(0)->mutable_items(0)->mutable_batch()->mutable_records()->add_records()->set_value(std::string(100'000, 'v'));
  const Pending duplicate = Call("TransactionService/Commit", failing);
  const Pending first = Call("TransactionService/Commit", CommitOf(2));
  while (executor_.RunOne() || store_->SyncOnce()) {
  }
  ASSERT_TRUE(first->has_value());
  ASSERT_FALSE(duplicate->has_value());
  const Result<v1::CommitResponse> response = Decoded<v1::CommitResponse>(Await(duplicate));
  ASSERT_TRUE(response.ok()) << response.status();
  EXPECT_TRUE(response->deduplicated());

  failing.set_sequence(3);
  EXPECT_EQ(RefusalOf(Await(Call("TransactionService/Commit", failing)).status()), Refusal::kTopicNotFound);
}

TEST_F(TransactionCallsTest, ATrimAndItsDryRunAreRefusedPastAnOpenTransaction) {
  StartWithTopic();
  const Pending commit = Call("TransactionService/Commit", CommitOf(2));
  OneDiskRound();
  v1::TrimPartitionRequest trim;
  trim.mutable_partition()->mutable_topic()->set_name("t");
  trim.set_before_offset(2);
  for (const bool dry_run : {true, false}) {
    trim.set_validate_only(dry_run);
    const Pending refused = Call("AdminService/TrimPartition", trim);
    RunWithoutDisk();
    ASSERT_TRUE(refused->has_value());
    EXPECT_EQ(refused->value().status().reason(), Reason::kNotCaughtUp);
    EXPECT_EQ(refused->value().status().Detail("last_stable_offset"), "1");
  }
  ASSERT_TRUE(Await(commit).ok());
  EXPECT_EQ(Decoded<v1::TrimPartitionResponse>(Await(Call("AdminService/TrimPartition", trim)))->log_start_offset(), 2);
}

TEST_F(TransactionCallsTest, AListDoesNotCreateTheCoordinators) {
  StartAtLevel(6);
  EXPECT_TRUE(Await(Call("TransactionService/ListTransactions", v1::ListTransactionsRequest())).ok());
  EXPECT_EQ(broker_->metadata()->FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic), nullptr);
}

TEST_F(TransactionCallsTest, TheCallsNeedFeatureLevel6) {
  StartAtLevel(5);
  v1::InitTransactionsRequest init;
  init.set_transactional_id("a");
  EXPECT_EQ(Await(Call("TransactionService/InitTransactions", init)).status().Detail("needed"), "6");
  EXPECT_EQ(Await(Call("TransactionService/Commit", CommitOf(1))).status().Detail("needed"), "6");
  EXPECT_EQ(Await(Call("TransactionService/ListTransactions", v1::ListTransactionsRequest())).status().Detail("needed"), "6");
}

}  // namespace
}  // namespace flotilla::broker
