#include "client/copy/holes.h"

#include <gtest/gtest.h>

namespace flotilla::copy {
namespace {

v1::CopyHole ListedHole(int32_t partition, int64_t first, int64_t end, v1::CopyHoleKind kind = v1::COPY_HOLE_KIND_TRIMMED) {
  v1::CopyHole hole;
  hole.set_kind(kind);
  hole.set_partition(partition);
  hole.set_first_offset(first);
  hole.set_end_offset(end);
  hole.set_offset_count(end - first);
  return hole;
}

TEST(HoleList, OnlyAHoleOfTheSameKindAndPartitionCovers) {
  v1::CopyInfo info;
  EXPECT_TRUE(AddHole(ListedHole(0, 10, 20), &info));
  EXPECT_FALSE(AddHole(ListedHole(0, 12, 20), &info));
  EXPECT_TRUE(AddHole(ListedHole(0, 12, 21), &info));
  EXPECT_TRUE(AddHole(ListedHole(1, 12, 20), &info));
  EXPECT_TRUE(AddHole(ListedHole(0, 12, 20, v1::COPY_HOLE_KIND_DIVERGED), &info));
}

TEST(HoleList, TombstonesCanBeMissedAgainAfterTheyWereAccepted) {
  v1::CopyInfo info;
  const v1::CopyHole missed = ListedHole(-1, 0, 0, v1::COPY_HOLE_KIND_MISSED_TOMBSTONES);
  EXPECT_TRUE(AddHole(missed, &info));
  EXPECT_FALSE(AddHole(missed, &info));
  info.mutable_holes(0)->set_accepted(true);
  EXPECT_TRUE(AddHole(missed, &info));
}

TEST(HoleList, AtTheLimitHolesOfOnePartitionAreMergedFirst) {
  v1::CopyInfo info;
  for (int32_t partition = 0; partition < 1000; ++partition) *info.add_holes() = ListedHole(partition, 0, 5);
  info.mutable_holes(7)->set_accepted(true);
  AddHole(ListedHole(7, 100, 110), &info);
  ASSERT_EQ(info.holes_size(), 1000);
  EXPECT_EQ(DescribeHole(info.holes(7)), "partition 7: 15 of the offsets 0 to 109 were trimmed before they were copied");
  EXPECT_FALSE(info.holes(7).accepted());

  AddHole(ListedHole(1000, 0, 5), &info);
  ASSERT_EQ(info.holes_size(), 1000);
  EXPECT_EQ(DescribeHole(info.holes(0)), "10 offsets were trimmed before they were copied");
}

TEST(HoleList, ADescriptionNamesTheLastMissingOffset) {
  EXPECT_EQ(DescribeHole(ListedHole(2, 100, 250)), "partition 2: offsets 100 to 249 were trimmed before they were copied");
  EXPECT_EQ(DescribeHole(ListedHole(2, 100, 101)), "partition 2: offset 100 was trimmed before it was copied");
}

}  // namespace
}  // namespace flotilla::copy
