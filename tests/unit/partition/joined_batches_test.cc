// Small batches that share a log entry.
#include "server/partition/joined_batches.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

using testing::ElementsAre;

// Node 1 leads, and has one entry that is not committed, with offset 0.
class JoinedTest : public testing::Test {
 protected:
  JoinedTest() {
    CHECK_EQ(cluster_.WaitForLeader(), 1U);
    cluster_.Produce(1, SetOf(1));
  }
  std::vector<uint32_t> RecordsOfEntries() {
    std::vector<uint32_t> counts;
    for (const storage::Entry& entry : cluster_.node(2).disk.Find(kGroup)->entries) {
      if (entry.header.record_count != 0) counts.push_back(entry.header.record_count);
    }
    return counts;
  }

  PartitionCluster cluster_{3, {.partition = {.join_behind_entries = 1}, .config = {.record_bytes_max = 100, .batch_bytes_max = 200}}};
};

TEST_F(JoinedTest, EachCallerGetsItsOwnOffsetOrError) {
  const uint64_t first = cluster_.Produce(1, SetOf(2));
  const uint64_t large = cluster_.Produce(1, EncodeSet({{.value = std::string(100, 'x')}}));
  const uint64_t second = cluster_.Produce(1, SetOf(3));
  cluster_.Settle();
  EXPECT_EQ(cluster_.Produced(1, first), "OK at 1");
  EXPECT_EQ(cluster_.Produced(1, large), "RECORD_TOO_LARGE");
  EXPECT_EQ(cluster_.Produced(1, second), "OK at 3");
  EXPECT_EQ(cluster_.node(1).sinks.produced.at(second).record_count, 3U);
  EXPECT_THAT(RecordsOfEntries(), ElementsAre(1, 5));
}

TEST_F(JoinedTest, SequencesAndConditionsStayApartAndOvertakeNothing) {
  cluster_.Produce(1, SetOf(2));
  cluster_.ProduceSequence(1, 0, 3);
  cluster_.Produce(1, SetOf(4));
  cluster_.Produce(1, ProduceCall{.batch = Prepared(SetOf(5)), .expected_next_offset = Offset{10}});
  cluster_.Settle();
  EXPECT_THAT(RecordsOfEntries(), ElementsAre(1, 2, 3, 4, 5));
}

TEST_F(JoinedTest, AnEntryKeepsToTheTopicsLimit) {
  for (int i = 0; i < 5; ++i) cluster_.Produce(1, EncodeSet({{.value = std::string(80, 'x')}}));
  cluster_.Settle();
  EXPECT_THAT(RecordsOfEntries(), ElementsAre(1, 2, 2, 1));
}

TEST_F(JoinedTest, AHandOverRefusesWhatWaits) {
  const uint64_t waiting = cluster_.Produce(1, ProduceCall{.batch = Prepared(SetOf(2)), .link = {.chain = 7, .number = 0}});
  ASSERT_TRUE(cluster_.host(1).TransferLeadership(kGroup, cluster_.host(2).Find(kGroup)->self()).ok());
  cluster_.Ticks(5);
  EXPECT_TRUE(IsWithoutLeader(cluster_.node(1).sinks.produced.at(waiting).status));
  EXPECT_THAT(RecordsOfEntries(), ElementsAre(1));
}

TEST(JoinedBatchesTest, TheResultIsWhatOneBatchOfTheSameRecordsWouldBe) {
  JoinedBatches joined;
  std::string all;
  for (const std::string& set : {SetOf(2), EncodeSet({{.value = "the longest value", .timestamp_ms = 50}}), SetOf(1),
                                 EncodeSet({{.timestamp_ms = 40}, {.timestamp_ms = 60}})}) {
    joined.Add({}, Prepared(set));
    all += set;
    EXPECT_EQ(joined.Join().records.view(), all);
    EXPECT_EQ(joined.Join().summary, Prepared(all).summary);
    EXPECT_EQ(joined.Join().crc32c, Prepared(all).crc32c);
  }
}

}  // namespace
}  // namespace flotilla::partition
