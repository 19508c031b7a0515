#include "client/gateway/kafka/records/oldest_batches.h"

#include <gtest/gtest.h>

namespace flotilla::gateway::kafka {
namespace {

class OldestBatchesTest : public testing::Test {
 protected:
  static BatchId Id(int64_t sequence, int32_t epoch = 0) { return {.producer_id = 5, .epoch = epoch, .base_sequence = sequence}; }

  BatchOrder Send(int64_t sequence) { return batches_.Add("orders", 0, Id(sequence)); }
  void Acknowledge(int64_t sequence) { batches_.Finish("orders", 0, Id(sequence), /*knows_producer=*/true); }
  void Refuse(int64_t sequence) { batches_.Finish("orders", 0, Id(sequence), /*knows_producer=*/false); }
  BatchOrder SendAndRefuse(int64_t sequence) {
    const BatchOrder order = Send(sequence);
    Refuse(sequence);
    return order;
  }
  void SendAndTimeOut(int64_t sequence) {
    SendAndRefuse(sequence);
    batches_.MarkTimedOut("orders", 0);
  }
  bool IsBehindTimeout(int64_t sequence, int32_t epoch = 0) const { return batches_.IsBehindTimeout("orders", 0, Id(sequence, epoch)); }

  OldestBatches batches_;
};

TEST_F(OldestBatchesTest, InAFullPipelineNoBatchOvertakesOneInFlight) {
  EXPECT_EQ(Send(7), BatchOrder::kOldest);
  EXPECT_EQ(Send(8), BatchOrder::kBehindAnother);
  Acknowledge(7);
  EXPECT_EQ(Send(9), BatchOrder::kBehindAnother);
  Refuse(8);
  Refuse(9);
  EXPECT_EQ(Send(8), BatchOrder::kOldestRetried);
  Acknowledge(8);
  EXPECT_EQ(Send(9), BatchOrder::kOldest);
}

TEST_F(OldestBatchesTest, BatchesStayBehindAFailedOneAsLongAsItIsRetried) {
  SendAndRefuse(7);
  for (int retries = 0; retries < 3; ++retries) {
    for (const int64_t sequence : {8, 9, 10, 11}) EXPECT_EQ(SendAndRefuse(sequence), BatchOrder::kBehindAnother);
    EXPECT_EQ(SendAndRefuse(7), BatchOrder::kOldestRetried);
  }
}

TEST_F(OldestBatchesTest, TheOlderOfTwoFailedBatchesCountsAlsoAcrossTheWrap) {
  Send(INT32_MAX);
  SendAndRefuse(0);
  Refuse(INT32_MAX);
  EXPECT_EQ(Send(INT32_MAX), BatchOrder::kOldestRetried);
}

TEST_F(OldestBatchesTest, AClientThatGivesUpOnAFailedBatchIsNotStuck) {
  SendAndRefuse(7);
  for (int retries = 0; retries < 4; ++retries) EXPECT_EQ(SendAndRefuse(8), BatchOrder::kBehindAnother);
  EXPECT_EQ(Send(8), BatchOrder::kOldest);
}

TEST_F(OldestBatchesTest, LaterBatchesAreBehindATimeoutUntilItsRetryIsAcknowledged) {
  SendAndTimeOut(7);
  SendAndRefuse(8);
  EXPECT_TRUE(IsBehindTimeout(9));
  EXPECT_FALSE(IsBehindTimeout(7));
  EXPECT_FALSE(IsBehindTimeout(9, /*epoch=*/1));
  Send(7);
  Send(8);
  Acknowledge(7);
  EXPECT_FALSE(IsBehindTimeout(9));
  Refuse(8);
  EXPECT_FALSE(IsBehindTimeout(9));
}

TEST_F(OldestBatchesTest, ATimeoutThatIsNeverRetriedDoesNotHideTheGap) {
  SendAndTimeOut(7);
  for (int retries = 0; retries < 4; ++retries) SendAndRefuse(8);
  EXPECT_TRUE(IsBehindTimeout(8));
  Send(8);
  EXPECT_FALSE(IsBehindTimeout(8));
}

TEST_F(OldestBatchesTest, AnotherEpochOrPartitionStartsAgain) {
  SendAndRefuse(7);
  EXPECT_EQ(batches_.Add("orders", 1, Id(8)), BatchOrder::kOldest);
  EXPECT_EQ(batches_.Add("orders", 0, Id(8, /*epoch=*/1)), BatchOrder::kOldest);
}

}  // namespace
}  // namespace flotilla::gateway::kafka
