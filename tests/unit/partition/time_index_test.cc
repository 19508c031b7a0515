#include "server/partition/retention/time_index.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace flotilla::partition {
namespace {

using std::chrono::seconds;

// A record a second, of 10 bytes.
TimeIndexEntry At(uint64_t offset) {
  return {.end = Offset{offset},
          .bytes = 10 * offset,
          .appended_ms = static_cast<int64_t>(1000 * offset),
          .seen = MonotonicTime(seconds(static_cast<int64_t>(offset)))};
}

std::vector<uint64_t> Ends(const TimeIndex& marks) {
  std::vector<uint64_t> ends;
  for (const TimeIndexEntry& mark : marks.marks()) ends.push_back(mark.end.value());
  return ends;
}

TEST(TimeIndexTest, TheyAreAsFarApartAsTheyShouldAndTheLastIsTheEnd) {
  TimeIndex marks(At(0));
  for (uint64_t offset = 1; offset <= 10; ++offset) marks.Reach(At(offset), {.time = seconds(4), .bytes = 1000});
  EXPECT_THAT(Ends(marks), testing::ElementsAre(3, 6, 9, 10));
  EXPECT_EQ(marks.bytes(), 100u);
}

TEST(TimeIndexTest, ThereAreNeverTooManyAndTheEndStays) {
  TimeIndex marks(At(0));
  for (uint64_t offset = 1; offset <= 5000; ++offset) marks.Reach(At(offset), {.time = {}, .bytes = 1});
  EXPECT_LE(marks.marks().size(), TimeIndex::kMarksMax);
  EXPECT_GT(marks.marks().size(), TimeIndex::kMarksMax / 4);
  EXPECT_EQ(marks.end(), At(5000));
}

TEST(TimeIndexTest, ATrimBetweenTwoIsEstimated) {
  TimeIndex marks(At(0));
  for (const uint64_t offset : {10, 20, 30}) marks.Reach(At(offset), {.time = {}, .bytes = 1});
  marks.Trim(Offset{15});
  EXPECT_EQ(marks.start().end, Offset{15});
  EXPECT_EQ(marks.bytes(), 150u);
  EXPECT_THAT(Ends(marks), testing::ElementsAre(20, 30));
  marks.Trim(Offset{40});  // a snapshot brought the log there
  EXPECT_TRUE(marks.empty());
  EXPECT_EQ(marks.bytes(), 0u);
}

TEST(TimeIndexTest, WhatIsSeenBetweenTwoDividesThem) {
  TimeIndex marks(At(0));
  marks.Reach(At(100), {.time = {}, .bytes = 1});
  EXPECT_TRUE(marks.Split(0, {At(25), At(50), At(100), At(120)}));
  EXPECT_THAT(Ends(marks), testing::ElementsAre(25, 50, 100));
  EXPECT_FALSE(marks.Split(1, {At(50)}));
  EXPECT_EQ(marks.BytesUntil(50'000), 500u);
  EXPECT_EQ(marks.BytesUntil(75'000), 750u);
  EXPECT_EQ(marks.BytesUntil(500'000), 1000u);
}

}  // namespace
}  // namespace flotilla::partition
