// Compaction in segments: the free space that it needs, and reading segments whose log order differs from their offset order.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using testing::ElementsAre;

// A record a step, and a segment a record or so. The test says when a compaction may get on.
PartitionCluster::Options InSmallSegments(uint64_t segment_bytes = 1) {
  PartitionCluster::Options options = Compacting();
  options.partition.compaction_step_records = 1;
  options.partition.compacted_entry_bytes = 1;
  options.partition.segment_bytes = segment_bytes;
  options.partition.cut_retry_ticks = 10;
  return options;
}

PartitionStatus StatusOf(Scene& scene) { return scene.cluster.partition(scene.leader()).status(); }

// On a disk that is nearly full a compaction pauses between its segments.
void CompactUntil(Scene& scene, Offset compaction_point) {
  scene.cluster.disks.spare_bytes = limits::kMiB;
  for (int ticks = 0; ticks < 10'000 && StatusOf(scene).compaction_point < compaction_point; ++ticks) scene.cluster.Ticks(1);
}

TEST(SegmentsTest, ACompactionNeedsNoSpaceForACopyOfWhatStays) {
  constexpr int kKeys = 200;
  const std::string value(20'000, 'x');
  Scene scene(1, InSmallSegments(limits::kSegmentBytes));
  // Keys are written while compactions run, so that they are between their entries.
  scene.cluster.disks.spare_bytes = 2 * limits::kMiB;
  for (int i = 0; i < 2 * kKeys; ++i) {
    scene.Put("k" + std::to_string(i), value);
    scene.cluster.Ticks(1);
  }
  scene.cluster.disks.spare_bytes.reset();
  scene.cluster.Ticks(200 * kSecond);
  scene.Compact();
  scene.cluster.Ticks(kSecond);
  const uint64_t live_bytes = LogBytes(scene);
  scene.cluster.disks.refused = {Need::kMaintenance};
  for (int i = 0; i < 3 * kKeys; ++i) scene.Put("k" + std::to_string(kKeys + i % kKeys), value);

  const uint64_t disk_bytes = LogBytes(scene) + live_bytes / 20;
  scene.cluster.disks.refused = {};
  for (uint64_t ticks = 0; ticks < 300 * kSecond; ++ticks) {
    ASSERT_LT(LogBytes(scene), disk_bytes);
    scene.cluster.disks.spare_bytes = disk_bytes - LogBytes(scene);
    scene.cluster.Ticks(1);
  }
  EXPECT_LT(LogBytes(scene), live_bytes * 13 / 10);
  EXPECT_EQ(scene.Scan("").size(), 2U * kKeys);
  EXPECT_EQ(scene.ReadFrom(0).size(), 2U * kKeys);
}

TEST(SegmentsTest, ATombstoneStaysWhileAnySegmentHasAValueOfItsKey) {
  PartitionCluster::Options options = InSmallSegments();
  options.config.tombstone_retention_ms = 0;
  Scene scene(1, options);
  for (const char* key : {"a", "b", "c"}) scene.Put(key, "1");
  scene.Compact();
  scene.Delete("c");
  CompactUntil(scene, Offset{4});
  int64_t since_ms = 0;
  const FetchResult first = scene.Fetch(2, since_ms, 1);
  ASSERT_EQ(first.next_offset, Offset{3}) << "the tombstone was compacted before the value";
  since_ms = first.read_since_ms;
  EXPECT_EQ(scene.Lookup("c"), "none");
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:b=1", "2:c=1", "3:c"));
  scene.cluster.Ticks(30 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:b=1"));
  EXPECT_THAT(scene.ReadFrom(3, &since_ms), ElementsAre("READ_TOO_LONG"));
}

TEST(SegmentsTest, AReplicaThatIsFilledInTheMiddleOfACompactionEndsIt) {
  Scene scene(3, InSmallSegments());
  ASSERT_EQ(scene.leader(), 1U);
  scene.cluster.Kill(3);
  scene.cluster.disks.refused = {Need::kMaintenance};
  std::vector<std::string> newest;
  for (int i = 10; i < 50; ++i) {
    const std::string key = "k" + std::to_string(i);
    newest.push_back(std::to_string(scene.Put(key, "1")) + ":" + key + "=1");
  }
  scene.cluster.disks.refused = {};
  CompactUntil(scene, Offset{20});
  scene.cluster.disks.refused = {Need::kMaintenance};
  scene.cluster.Ticks(15 * kSecond);
  ASSERT_TRUE(StatusOf(scene).compacting);
  scene.cluster.Boot(3);
  scene.HandOverTo(3);
  ASSERT_GT(scene.cluster.host(1).Counters(kGroup)->snapshot_sends, 0U);
  EXPECT_EQ(scene.Scan(""), newest);
  scene.cluster.disks = {};
  scene.Compact();
  EXPECT_EQ(scene.ReadFrom(0), newest);
  EXPECT_EQ(scene.Scan(""), newest);
}

TEST(SegmentsTest, TimesAreFoundInTheOrderOfOffsets) {
  Scene scene(1, InSmallSegments());
  const int64_t begin = scene.cluster.clock.wall_ms;
  for (int i = 0; i < 9; ++i) {
    scene.Append(EncodeSet({{.key = "k" + std::to_string(i), .value = "v", .timestamp_ms = begin + int64_t{i} * 10}}));
    if (i % 3 == 2) scene.Compact();
  }
  for (int64_t i = 0; i <= 9; ++i) {
    const uint64_t token = scene.cluster.Locate(1, AtTime{begin + i * 10 - 5});
    scene.cluster.Settle();
    EXPECT_EQ(scene.cluster.node(1).sinks.fetched.at(token).start_offset.value(), static_cast<uint64_t>(i));
  }
}

TEST(SegmentsTest, SmallOnesAreJoined) {
  Scene scene(1, InSmallSegments(8000));
  for (int i = 0; i < 8; ++i) scene.Put("large" + std::to_string(i), std::string(1000, 'x'));
  for (int i = 0; i < 60; ++i) {
    scene.Put("k" + std::to_string(i), "1");
    scene.Compact();
  }
  EXPECT_LE(StatusOf(scene).segments, 15U);
  EXPECT_EQ(scene.ReadFrom(0).size(), 68U);
}

TEST(SegmentsTest, ASizeLimitCountsNoKeyTwiceInTheMiddleOfACompaction) {
  PartitionCluster::Options options = InSmallSegments();
  options.config.retention_bytes = 11'300;  // ten records, and not eleven
  Scene scene(1, options);
  const std::string value(1000, 'x');
  for (int i = 0; i < 10; ++i) scene.Put("k" + std::to_string(i), value);
  scene.Compact();
  scene.cluster.disks.spare_bytes = limits::kMiB;
  std::vector<TestRecord> again;
  for (int i = 1; i < 10; ++i) again.push_back({.key = "k" + std::to_string(i), .value = value});
  scene.Append(EncodeSet(again));
  scene.cluster.Ticks(60 * kSecond);
  EXPECT_EQ(scene.Scan("").size(), 10U);
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
