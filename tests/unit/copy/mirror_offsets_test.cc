#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/copy/mirror/offset_sync.h"

namespace flotilla::copy {
namespace {

// A group reads "in" and writes "out", whose source has 10 records.
class OffsetSyncTest : public testing::Test {
 protected:
  void Read(int64_t offset) { sync.TakeSnapshot({{"workers", {{.topic = "in", .offset = offset}}}}, /*read_time_ms=*/1, positions); }
  std::optional<OffsetCommitResult> Apply() {
    const auto read_held = [this] { return Result<GroupOffsets>(held); };
    return sync.CommitIfReached(positions, read_held, [this](const std::string& group, const std::vector<CommittedOffset>& offsets) {
      if (!refusal.ok()) return refusal;
      for (const CommittedOffset& offset : offsets) committed.push_back(offset.offset);
      held[group] = offsets;
      return refusal;
    });
  }

  OffsetSync sync;
  CopyPositions positions = {{"in", {.incarnation = "in/1", .ends = {10}, .source_ends = {10}}},
                             {"out", {.incarnation = "out/1", .ends = {10}, .source_ends = {10}}}};
  GroupOffsets held;
  Error refusal;
  std::vector<int64_t> committed;
};

TEST_F(OffsetSyncTest, AnOffsetWaitsForTheOutputsBeforeItAndNotForLaterOnes) {
  positions["out"].ends = {9};
  Read(7);
  EXPECT_FALSE(Apply().has_value());
  positions["out"].ends = {10};
  positions["out"].source_ends = {50};
  EXPECT_TRUE(Apply().has_value());
  EXPECT_THAT(committed, testing::ElementsAre(7));
}

TEST_F(OffsetSyncTest, AnOffsetWaitsForAPartitionThatTheCopyLacks) {
  positions["out"].source_ends = {10, 1};
  Read(7);
  EXPECT_FALSE(Apply().has_value());
}

TEST_F(OffsetSyncTest, OnlyChangesAreCommittedAndAResetIsOne) {
  for (const int64_t offset : {7, 7, 2}) {
    Read(offset);
    Apply();
  }
  EXPECT_THAT(committed, testing::ElementsAre(7, 2));
}

TEST_F(OffsetSyncTest, ANewCopyGetsUnchangedOffsetsAndNoneOfItsPredecessor) {
  Read(7);
  Apply();
  Read(8);
  positions["in"].incarnation = "in/2";
  held.clear();
  EXPECT_FALSE(Apply().has_value());
  Read(7);
  Apply();
  EXPECT_THAT(committed, testing::ElementsAre(7, 7));
}

TEST_F(OffsetSyncTest, WhatAConsumerCommittedAtTheSinkIsUndoneOnlyInTheTopicsOfTheGroup) {
  Read(7);
  Apply();
  held["workers"] = {{.topic = "in", .offset = 10}, {.topic = "in", .partition = 1, .offset = 5}, {.topic = "out", .offset = 3}};
  held["local"] = {{.topic = "in", .offset = 10}};
  Read(7);
  Apply();
  EXPECT_THAT(committed, testing::ElementsAre(7, 7, kNoCommittedOffset));
}

TEST_F(OffsetSyncTest, AnOpenTransactionIsNamedOnceItHasHeldASnapshotForLong) {
  positions["in"].source_stable_ends = {10};
  positions["out"].ends = positions["out"].source_stable_ends = {8};
  Read(7);
  EXPECT_EQ(sync.FindTopicWithOpenTransaction(positions, /*read_before_ms=*/1), "");
  EXPECT_EQ(sync.FindTopicWithOpenTransaction(positions, /*read_before_ms=*/2), "out");
  positions["out"].source_stable_ends = {10};
  EXPECT_EQ(sync.FindTopicWithOpenTransaction(positions, /*read_before_ms=*/2), "");
}

TEST_F(OffsetSyncTest, APromotedTopicGetsNoOffsets) {
  Read(7);
  positions.erase("in");
  EXPECT_TRUE(Apply().has_value());
  EXPECT_THAT(committed, testing::IsEmpty());
}

TEST_F(OffsetSyncTest, AnActiveGroupIsSkippedAndTriedAgain) {
  refusal = MirrorRefusal("CONSUMER_GROUP_ACTIVE", "members");
  Read(7);
  EXPECT_THAT(Apply().value().active_groups, testing::ElementsAre("workers"));
  refusal = {};
  Read(7);
  Apply();
  EXPECT_THAT(committed, testing::ElementsAre(7));
}

TEST_F(OffsetSyncTest, AnyOtherRefusalIsAnError) {
  refusal = MirrorRefusal("PERMISSION_DENIED", "no grant");
  Read(7);
  EXPECT_EQ(Apply().value().error.message(), "group workers: no grant");
}

}  // namespace
}  // namespace flotilla::copy
