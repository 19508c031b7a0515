#include "client/gateway/kafka/transactions/delayed_request_filter.h"

#include <gtest/gtest.h>

#include <string>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {
namespace {

class DelayedRequestFilterTest : public testing::Test {
 protected:
  using Step = TransactionStep;

  // The epoch's transaction `number`, from 1.
  static ProducerState Open(int64_t number, int64_t aborts = 0) {
    return {.producer_id = 7, .epoch = 3, .transaction_id = 100 + number, .open = true, .transaction_count = number, .abort_count = aborts};
  }
  static ProducerState Ended(int64_t number) {
    ProducerState state = Open(number);
    state.open = false;
    return state;
  }
  bool Admit(Step step, const ProducerState& current, int64_t item = 0) {
    return filter_.Admit("billing", step, {FingerprintOf("item", "orders", 0, item)}, current);
  }

  DelayedRequestFilter filter_;
};

TEST_F(DelayedRequestFilterTest, InitIsAdmittedAtOnceOnlyForANewTransactionalId) {
  EXPECT_TRUE(Admit(Step::kInit, {}));
  EXPECT_FALSE(Admit(Step::kInit, {.producer_id = 7}));
  EXPECT_TRUE(Admit(Step::kInit, {.producer_id = 7}));
}

TEST_F(DelayedRequestFilterTest, InitIsAdmittedWhileTheOldProducerKeepsCommitting) {
  EXPECT_FALSE(Admit(Step::kInit, Open(1)));
  EXPECT_TRUE(Admit(Step::kInit, Open(5)));
}

TEST_F(DelayedRequestFilterTest, InitIsRefusedAgainAfterTheEpochHasChanged) {
  EXPECT_FALSE(Admit(Step::kInit, Open(1)));
  EXPECT_FALSE(Admit(Step::kInit, {.producer_id = 7, .epoch = 4}));
}

TEST_F(DelayedRequestFilterTest, NothingIsRefusedInTheFirstTransactionOfAnEpoch) {
  EXPECT_TRUE(Admit(Step::kBegin, {.producer_id = 7, .epoch = 3}));
  for (const Step step : {Step::kBegin, Step::kFirstWrite, Step::kWrite, Step::kEnd}) EXPECT_TRUE(Admit(step, Open(1)));
  EXPECT_TRUE(Admit(Step::kEnd, Ended(1)));
}

TEST_F(DelayedRequestFilterTest, TheConnectionThatBeginsAndEndsTransactionsIsNeverRefused) {
  filter_.Advance("billing", Ended(4));
  EXPECT_TRUE(Admit(Step::kBegin, Ended(4)));
  filter_.Advance("billing", Open(5, /*aborts=*/2));
  for (const Step step : {Step::kBegin, Step::kFirstWrite, Step::kWrite, Step::kEnd}) EXPECT_TRUE(Admit(step, Open(5, 2)));
}

TEST_F(DelayedRequestFilterTest, BeginIsRefusedAfterAnotherConnectionEndedTheTransaction) {
  filter_.Advance("billing", Open(1));
  EXPECT_FALSE(Admit(Step::kBegin, Ended(1)));
}

TEST_F(DelayedRequestFilterTest, EndIsRefusedAfterAnotherConnectionBeganATransaction) {
  filter_.Advance("billing", Open(1));
  EXPECT_FALSE(Admit(Step::kEnd, Open(2)));
  EXPECT_TRUE(Admit(Step::kEnd, Open(2)));
}

TEST_F(DelayedRequestFilterTest, ADelayedRetryIsRefusedAgain) {
  EXPECT_FALSE(Admit(Step::kEnd, Open(2)));
  EXPECT_FALSE(Admit(Step::kEnd, Open(3)));
  EXPECT_TRUE(Admit(Step::kEnd, Open(3)));
}

TEST_F(DelayedRequestFilterTest, AWriteIsRefusedOnceForEachAbort) {
  EXPECT_TRUE(Admit(Step::kWrite, Open(2), 1));
  EXPECT_FALSE(Admit(Step::kWrite, Open(3, /*aborts=*/1), 2));
  EXPECT_TRUE(Admit(Step::kWrite, Open(3, 1), 2));
  EXPECT_TRUE(Admit(Step::kWrite, Open(4, 1), 3));
  EXPECT_FALSE(Admit(Step::kWrite, Open(5, 2), 4));
}

TEST_F(DelayedRequestFilterTest, AbortsOfAnotherEpochDoNotCount) {
  ProducerState earlier = Open(3, /*aborts=*/1);
  earlier.epoch = 2;
  filter_.Advance("billing", earlier);
  EXPECT_FALSE(Admit(Step::kWrite, Open(3, 1)));
}

TEST_F(DelayedRequestFilterTest, SequenceZeroIsRefusedEvenWithoutAnAbort) { EXPECT_FALSE(Admit(Step::kFirstWrite, Open(2))); }

TEST_F(DelayedRequestFilterTest, APipelinedRequestIsNotARetry) {
  constexpr int64_t kRequests = 2 * kRefusedItemsMax;
  for (int64_t item = 0; item < kRequests; ++item) EXPECT_FALSE(Admit(Step::kWrite, Open(2, /*aborts=*/1), item));
  for (int64_t item = 0; item < kRequests; ++item) EXPECT_TRUE(Admit(Step::kWrite, Open(2, 1), item));
}

TEST_F(DelayedRequestFilterTest, TheLeastRecentlyUsedTransactionalIdIsForgotten) {
  filter_.Advance("billing", Open(2));
  filter_.Advance("idle", Open(2));
  for (size_t i = 0; i < kConnectionTransactionalIdsMax; ++i) {
    filter_.Advance("checkpoint-" + std::to_string(i), Open(1));
    ASSERT_TRUE(Admit(Step::kEnd, Open(2)));
  }
  EXPECT_FALSE(filter_.Admit("idle", Step::kEnd, {}, Open(2)));
}

}  // namespace
}  // namespace flotilla::gateway::kafka
