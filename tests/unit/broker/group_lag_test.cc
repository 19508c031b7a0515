#include "server/broker/groups/group_lag.h"

#include <gtest/gtest.h>

namespace flotilla::broker {
namespace {

TEST(GroupLagTest, LagIsTheDistanceFromTheCommittedOffsetToTheEnd) {
  EXPECT_EQ(LagRecords(Offset{5}, Offset{0}, Offset{20}), 15u);
  EXPECT_EQ(LagRecords(Offset{20}, Offset{0}, Offset{20}), 0u);
}

TEST(GroupLagTest, TrimmedRecordsAreNotLag) {
  EXPECT_EQ(LagRecords(Offset{5}, Offset{12}, Offset{20}), 8u);
  EXPECT_EQ(LagRecords(Offset{5}, Offset{20}, Offset{20}), 0u) << "all of it was";
}

TEST(GroupLagTest, AnOffsetBeyondTheEndHasNoLag) { EXPECT_EQ(LagRecords(Offset{14'000}, Offset{0}, Offset{13'000}), 0u); }

TEST(GroupLagTest, AGapUpToTheLastStableOffsetIsNotLag) {
  partition::FetchResult read;
  read.start_offset = Offset{5};
  read.next_offset = Offset{10};
  read.high_watermark = Offset{20};
  EXPECT_FALSE(FoundOnlyGap(read)) << "the fetch stopped inside a long gap";
  read.oldest_open = partition::OpenTransaction{.id = TransactionId{1}, .first_offset = Offset{10}};
  EXPECT_TRUE(FoundOnlyGap(read));
  read.batches.emplace_back();
  EXPECT_FALSE(FoundOnlyGap(read));
}

}  // namespace
}  // namespace flotilla::broker
