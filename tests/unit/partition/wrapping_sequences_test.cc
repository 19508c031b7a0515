// Kafka's idempotent producers: sequences that wrap at 2^31, epochs that the client raises, and retries through another gateway.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

constexpr uint64_t kWrap = limits::kSequenceWrap;

ProducerBatch Wrapping(uint64_t sequence, uint32_t epoch = 0) {
  return {.producer_id = 5, .epoch = epoch, .base_sequence = sequence, .scope = SequenceScope::kPartition, .sequence_wraps = true};
}

uint64_t WidenedAfter(uint64_t expected, uint64_t sequence, uint32_t epoch = 0) {
  ProducerHistory history(0, SequenceScope::kPartition);
  history.Add({.producer = {.producer_id = 5, .base_sequence = expected - 1}, .count = 1}, Offset{0}, limits::kRunsPerProducerMax);
  return ProducerHistory::Widen(&history, Wrapping(sequence, epoch)).base_sequence;
}

TEST(WidenTest, ASequenceBecomesTheNearestToTheExpectedOne) {
  EXPECT_EQ(WidenedAfter(10, 10), 10U);
  EXPECT_EQ(WidenedAfter(10, 4), 4U);
  EXPECT_EQ(WidenedAfter(kWrap, 0), kWrap);
  EXPECT_EQ(WidenedAfter(kWrap - 2, 3), kWrap + 3);
  EXPECT_EQ(WidenedAfter(kWrap + 3, kWrap - 2), kWrap - 2);
  EXPECT_EQ(WidenedAfter((5 * kWrap) + 7, 7), (5 * kWrap) + 7);
}

TEST(WidenTest, ASequenceNeverBecomesNegative) { EXPECT_EQ(WidenedAfter(3, kWrap - 2), kWrap - 2); }

TEST(WidenTest, ANewProducerOrEpochCountsFromZero) {
  EXPECT_EQ(WidenedAfter(kWrap, 0, 1), 0U);
  EXPECT_EQ(ProducerHistory::Widen(nullptr, Wrapping(7)).base_sequence, 7U);
}

// The producer has written alone up to 2 records before the wrap, so its offsets equal its widened sequences.
class WrappingSequenceTest : public testing::Test {
 protected:
  WrappingSequenceTest() {
    leader_ = cluster_.WaitForLeader();
    for (uint64_t sequence = 0; sequence < kWrap - 2;) {
      // The partition takes the count from the summary, so 2^31 records cost 2,048 small entries.
      PreparedBatch batch = Prepared(SetOf(1));
      batch.summary.records = batch.summary.without_timestamp = std::min<uint32_t>(limits::kEntryRecordsMax, kWrap - 2 - sequence);
      const uint32_t count = batch.summary.records;
      cluster_.Produce(leader_, {.batch = std::move(batch), .producer = Wrapping(sequence)});
      sequence += count;
    }
    cluster_.Settle();
  }

  uint64_t Begin(uint64_t sequence, uint32_t count, uint32_t epoch = 0) {
    return cluster_.Produce(leader_, {.batch = Prepared(SetOf(count, std::to_string(sequence))), .producer = Wrapping(sequence, epoch)});
  }
  std::string Outcome(uint64_t token) {
    cluster_.Settle();
    for (int ticks = 0; ticks < 100 && cluster_.Produced(leader_, token) == "waiting"; ++ticks) cluster_.Ticks(1);
    return cluster_.Produced(leader_, token);
  }
  std::string Send(uint64_t sequence, uint32_t count, uint32_t epoch = 0) { return Outcome(Begin(sequence, count, epoch)); }
  static std::string Written(uint64_t offset) { return "OK at " + std::to_string(offset); }
  static std::string Duplicate(uint64_t offset) { return "duplicate at " + std::to_string(offset); }

  // The batch before the wrap was written, and something happened since.
  void ExpectToContinueAcrossTheWrap() {
    EXPECT_EQ(Send(0, 3), Written(kWrap));
    EXPECT_EQ(Send(kWrap - 2, 2), Duplicate(kWrap - 2));
    EXPECT_EQ(Send(0, 3), Duplicate(kWrap));
    EXPECT_EQ(Send(3, 1), Written(kWrap + 3));
  }
  void TrimTo(uint64_t offset) {
    cluster_.Trim(leader_, offset);
    cluster_.Ticks(5);
  }
  void RestartAll() {
    for (uint64_t id = 1; id <= cluster_.size(); ++id) cluster_.Restart(id);
    leader_ = cluster_.WaitForLeader();
  }

  PartitionCluster cluster_{3};
  uint64_t leader_ = 0;
};

TEST_F(WrappingSequenceTest, AWrappedBatchIsWrittenAndADuplicateIsNot) {
  ASSERT_EQ(Send(kWrap - 2, 2), Written(kWrap - 2));
  ExpectToContinueAcrossTheWrap();
}

// Without widening, sequence 0 would be taken for a duplicate of the trimmed first batch: acknowledged, and not written.
TEST_F(WrappingSequenceTest, AlsoAfterATrim) {
  ASSERT_EQ(Send(kWrap - 2, 2), Written(kWrap - 2));
  TrimTo(kWrap);
  ExpectToContinueAcrossTheWrap();
}

TEST_F(WrappingSequenceTest, AlsoAfterALeaderChange) {
  ASSERT_EQ(Send(kWrap - 2, 2), Written(kWrap - 2));
  cluster_.Kill(leader_);
  leader_ = cluster_.WaitForLeader();
  ExpectToContinueAcrossTheWrap();
}

TEST_F(WrappingSequenceTest, AlsoAfterARestart) {
  ASSERT_EQ(Send(kWrap - 2, 2), Written(kWrap - 2));
  RestartAll();
  ExpectToContinueAcrossTheWrap();
  TrimTo(kWrap + 3);
  RestartAll();
  EXPECT_EQ(Send(3, 1), Duplicate(kWrap + 3));
  EXPECT_EQ(Send(4, 1), Written(kWrap + 4));
}

TEST_F(WrappingSequenceTest, FiveBatchesAreInFlightAcrossTheWrap) {
  const std::vector<uint64_t> sequences = {kWrap - 2, 1, 4, 7, 10};  // the first batch spans the wrap
  cluster_.hold_network = true;
  std::vector<uint64_t> firsts;
  std::vector<uint64_t> retries;
  for (std::vector<uint64_t>* tokens : {&firsts, &retries}) {
    for (const uint64_t sequence : sequences) tokens->push_back(Begin(sequence, 3));
  }
  cluster_.hold_network = false;
  for (size_t i = 0; i < sequences.size(); ++i) {
    EXPECT_EQ(Outcome(firsts[i]), Written(kWrap - 2 + (3 * i)));
    EXPECT_EQ(Outcome(retries[i]), Duplicate(kWrap - 2 + (3 * i)));
  }
}

TEST_F(WrappingSequenceTest, AGapAcrossTheWrapIsOutOfOrder) { EXPECT_EQ(Send(0, 1), "OUT_OF_ORDER"); }

TEST_F(WrappingSequenceTest, ReadersGetTheWidenedSequence) {
  ASSERT_EQ(Send(kWrap - 2, 3), Written(kWrap - 2));
  ASSERT_EQ(Send(1, 1), Written(kWrap + 1));
  const uint64_t token = cluster_.Fetch(leader_, {.start = Offset{kWrap + 1}});
  cluster_.Settle();
  const ProducerBatch read = cluster_.node(leader_).sinks.fetched.at(token).batches.at(0).header.producer;
  EXPECT_EQ(read.base_sequence, kWrap + 1);
  EXPECT_FALSE(read.sequence_wraps);
}

TEST_F(WrappingSequenceTest, AnEpochThatTheClientRaisesBeginsAtZeroAndFencesTheOldOne) {
  EXPECT_EQ(Send(1, 1, 1), "OUT_OF_ORDER");
  EXPECT_EQ(Send(0, 1, 1), Written(kWrap - 2));
  EXPECT_EQ(Send(kWrap - 2, 1), "FENCED");
}

TEST_F(WrappingSequenceTest, ARetryIsADuplicateHoweverItIsCompressed) {
  const std::string set = SetOf(3, "the same records");
  const auto send = [this](PreparedBatch batch) {
    return Outcome(cluster_.Produce(leader_, {.batch = std::move(batch), .producer = Wrapping(kWrap - 2)}));
  };
  ASSERT_EQ(send(PreparedCompressed(Codec::kLz4, set, 3)), Written(kWrap - 2));
  EXPECT_EQ(send(PreparedCompressed(Codec::kZstd, set, 3)), Duplicate(kWrap - 2));
  EXPECT_EQ(send(Prepared(set)), Duplicate(kWrap - 2));
  EXPECT_EQ(send(PreparedCompressed(Codec::kLz4, SetOf(3, "other records"), 3)), "SEQUENCE_REUSED");
}

}  // namespace
}  // namespace flotilla::partition
