#include "server/broker/data/commit_split.h"

#include <string>
#include <vector>

#include "flotilla/v1/transaction.pb.h"
#include "server/broker/data/produce_split.h"
#include "server/errors/error_codec.h"
#include "server/errors/refusal.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {
namespace {

using ::testing::SizeIs;

class CommitSplitTest : public ::testing::Test {
 protected:
  CommitSplitTest() {
    scene_.Found({.nodes = 3});
    scene_.Create("bills", {.partitions = 12, .configs = {{"transactions", "true"}}});
    scene_.Create("plain");
  }

  // A write with one item for each key.
  v1::ProduceRequest& AddWrite(const std::string& topic, const std::vector<std::string>& keys) {
    v1::ProduceRequest& write = *request_.add_writes();
    write.mutable_topic()->set_name(topic);
    for (const std::string& key : keys) write.add_items()->mutable_batch()->mutable_records()->add_records()->set_key(key);
    return write;
  }
  Result<PreparedWrites> Split() {
    internal::v1::RawCommitRequest raw;
    CHECK(raw.ParseFromString(request_.SerializeAsString()));
    return SplitCommit(raw, scene_.image(), splitter_);
  }
  // "REASON field write/item"
  static std::string Summary(const Status& status) {
    return metadata::ReasonOf(status) + " " + status.Detail("field").value_or("-") + " " + status.Detail("write").value_or("-") + "/" +
           status.Detail("item").value_or("-");
  }
  static v1::ProduceResponse ResponseWith(const std::vector<Status>& items) {
    v1::ProduceResponse response;
    for (const Status& status : items) {
      v1::Placement& placement = *response.add_results()->add_placements();
      if (!status.ok()) *placement.mutable_error() = ToError(status);
    }
    return response;
  }

  metadata::Scene scene_;
  v1::CommitRequest request_;
  ProduceSplitter splitter_{7};
};

TEST_F(CommitSplitTest, AnAppendToACopyIsInvalid) {
  AddWrite("bills", {"abc"}).mutable_items(0)->mutable_copy()->set_mode_epoch(1);
  EXPECT_EQ(Summary(Split().status()), "INVALID_ARGUMENT copy 0/0");
}

TEST_F(CommitSplitTest, ListsEachPartitionOnce) {
  // records.proto: of 12, "abc" goes to 3, and "foobar" to 6.
  AddWrite("bills", {"foobar", "abc"});
  AddWrite("bills", {"abc"});
  const Result<PreparedWrites> writes = Split();
  ASSERT_TRUE(writes.ok()) << writes.status();
  EXPECT_THAT(writes->commands, SizeIs(2));
  ASSERT_THAT(writes->partitions, SizeIs(2));
  EXPECT_EQ(writes->partitions[0].partition, 3U);
  EXPECT_EQ(writes->partitions[1].partition, 6U);
}

TEST_F(CommitSplitTest, KeepsTheConditionsOfAWrite) {
  v1::ProduceRequest& write = AddWrite("bills", {"a"});
  write.mutable_fence()->set_name("/locks/a");
  write.mutable_fence()->set_token(9);
  write.mutable_items(0)->set_partition(2);
  write.mutable_items(0)->set_expected_next_offset(0);
  const Result<PreparedWrites> writes = Split();
  ASSERT_TRUE(writes.ok()) << writes.status();
  EXPECT_EQ(writes->commands[0].fence, (Fence{.name = "/locks/a", .token = 9}));
  EXPECT_EQ(writes->commands[0].items[0].parts[0].expected_next_offset, Offset{0});
}

TEST_F(CommitSplitTest, RefusesATopicWithoutTheSetting) {
  AddWrite("bills", {"a"});
  AddWrite("plain", {"a"});
  EXPECT_EQ(Summary(Split().status()), "TRANSACTIONS_DISABLED - 1/-");
}

TEST_F(CommitSplitTest, RefusesAProducerId) {
  AddWrite("bills", {"a", "b"}).mutable_items(1)->mutable_batch()->set_producer_id(4);
  EXPECT_EQ(Summary(Split().status()), "INVALID_ARGUMENT batch.producer_id 0/1");
}

TEST_F(CommitSplitTest, RefusesATransactionId) {
  AddWrite("bills", {"a"}).set_transaction_id(4);
  EXPECT_EQ(Summary(Split().status()), "INVALID_ARGUMENT transaction_id 0/-");
}

TEST_F(CommitSplitTest, RefusesAcksBelowQuorum) {
  AddWrite("bills", {"a"}).set_acks(v1::ACKS_LEADER);
  EXPECT_EQ(Summary(Split().status()), "INVALID_ARGUMENT acks 0/-");
}

TEST_F(CommitSplitTest, RefusesAnUnknownCondition) {
  ASSERT_TRUE(AddWrite("bills", {"a"}).mutable_items(0)->MergeFromString("\xC8\x02\x01"));  // field 41
  EXPECT_EQ(Summary(Split().status()), "UNSUPPORTED 41 0/0");
}

TEST_F(CommitSplitTest, LimitsTheItemsOfAllWritesTogether) {
  AddWrite("bills", std::vector<std::string>(500, "a"));
  AddWrite("bills", std::vector<std::string>(500, "a"));
  EXPECT_TRUE(Split().ok());
  AddWrite("bills", {"a"});
  EXPECT_EQ(Summary(Split().status()), "LIMIT_EXCEEDED writes -/-");
}

TEST_F(CommitSplitTest, APermanentErrorOutranksAnEarlierTransientOne) {
  const Status unknown(Reason::kOutcomeUnknown, "lost");
  const Status no_leader(Reason::kNoLeader, "none");
  const Status too_large = Refuse(Refusal::kRecordTooLarge, "large");
  EXPECT_TRUE(FirstErrorOf({ResponseWith({Status()})}).ok());
  EXPECT_EQ(Summary(FirstErrorOf({ResponseWith({Status(), unknown}), ResponseWith({no_leader})})), "OUTCOME_UNKNOWN - 0/1");
  EXPECT_EQ(Summary(FirstErrorOf({ResponseWith({unknown}), ResponseWith({too_large})})), "RECORD_TOO_LARGE - 1/0");
}

}  // namespace
}  // namespace flotilla::broker
