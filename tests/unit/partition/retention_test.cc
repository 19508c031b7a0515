// Retention: which records expire, and by which clock.
#include "server/partition/retention/retention.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>

#include "tests/support/memory_bucket.h"
#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

constexpr uint64_t kSecond = 20;  // ticks
constexpr int64_t kYearMillis = int64_t{365} * 24 * 60 * 60 * 1000;

PartitionCluster::Options WithRetention(int64_t retention_ms, int64_t retention_bytes = -1) {
  PartitionCluster::Options options;
  options.config.retention_ms = retention_ms;
  options.config.retention_bytes = retention_bytes;
  return options;
}

uint64_t StartOf(PartitionCluster& cluster, uint64_t id = 1) { return cluster.partition(id).log_start().value(); }

TEST(RetentionTest, RecordsExpireWhenTheyAreOldAndAllReplicasBeginAtTheSameOffset) {
  PartitionCluster cluster(3, WithRetention(10'000));
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Append(1, SetOf(2));
  cluster.Ticks(5 * kSecond);
  cluster.Append(1, SetOf(3));
  cluster.Ticks(4 * kSecond);
  EXPECT_EQ(StartOf(cluster), 0u);
  cluster.Ticks(3 * kSecond);
  for (uint64_t id : {1, 2, 3}) EXPECT_EQ(StartOf(cluster, id), 2u) << "node " << id;
  // Without further writes the remaining records still expire, and their space is freed.
  cluster.Ticks(10 * kSecond);
  for (uint64_t id : {1, 2, 3}) {
    EXPECT_EQ(StartOf(cluster, id), 5u) << "node " << id;
    EXPECT_EQ(cluster.node(id).disk.Find(kGroup)->state.bounds.start.end_offset, Offset{5}) << "node " << id;
  }
  EXPECT_EQ(cluster.Append(1, SetOf(1)), 5u);
}

// The tick comes before the partition has reacted to the trim. Deleted records are not evicted ones, which the object store would have.
TEST(RetentionTest, ACheckRightAfterATrimBeginsAtTheNewLogStartOffset) {
  MemoryBucket bucket;
  PartitionCluster::Options options = WithRetention(10'000);
  options.object_store = &bucket;
  PartitionCluster cluster(1, options);
  cluster.WaitForLeader();
  for (int i = 0; i < 3; ++i) cluster.Append(1, SetOf(2));
  cluster.Trim(1, 4);
  while (StartOf(cluster) != 4) cluster.Rounds(1);
  cluster.partition(1).Tick(cluster.now(1));
  cluster.Ticks(12 * kSecond);
  EXPECT_EQ(StartOf(cluster), 6u);
}

TEST(RetentionTest, NothingExpiresByDefault) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(2));
  cluster.clock.wall_ms += 100 * kYearMillis;
  cluster.clock.now += std::chrono::hours(24 * 365 * 100);
  cluster.Ticks(60 * kSecond);
  EXPECT_EQ(StartOf(cluster), 0u);
  PartitionConfig config;
  config.retention_ms = std::numeric_limits<int64_t>::max();
  config.retention_bytes = std::numeric_limits<int64_t>::max();
  cluster.partition(1).Configure(config);
  cluster.Ticks(60 * kSecond);
  EXPECT_EQ(StartOf(cluster), 0u);
}

TEST(RetentionTest, RecordTimestampsAreIgnored) {
  PartitionCluster cluster(1, WithRetention(10'000));
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.value = "old", .timestamp_ms = cluster.clock.wall_ms - kYearMillis}}));
  cluster.Append(1, EncodeSet({{.value = "new", .timestamp_ms = cluster.clock.wall_ms + 60'000}}));
  cluster.Ticks(9 * kSecond);
  EXPECT_EQ(StartOf(cluster), 0u);
  cluster.Ticks(3 * kSecond);
  EXPECT_EQ(StartOf(cluster), 2u);
}

// A batch a second for 100 seconds, and then the process ends: it has to find out what is old.
void ExpireAfterARestart(uint64_t checkpoint_entries) {
  PartitionCluster::Options options;
  options.partition.checkpoint_entries = checkpoint_entries;
  PartitionCluster cluster(1, options);
  cluster.WaitForLeader();
  for (int i = 0; i < 100; ++i) {
    cluster.Append(1, SetOf(1));
    cluster.Ticks(kSecond);
  }
  cluster.Restart(1);
  cluster.WaitForLeader();
  PartitionConfig config;
  config.retention_ms = 50'000;
  cluster.partition(1).Configure(config);
  cluster.Ticks(kSecond);
  const int64_t past_ms = cluster.clock.wall_ms - kStartMillis;
  const int64_t old = (past_ms - 50'000) / 1000;  // about so many were appended before then
  EXPECT_LE(static_cast<int64_t>(StartOf(cluster)), old);
  EXPECT_GE(static_cast<int64_t>(StartOf(cluster)), old - 6);
}
TEST(RetentionTest, AfterARestartAppendTimesCountAndNothingYoungerExpires) { ExpireAfterARestart(4096); }
TEST(RetentionTest, AlsoWhenNobodyAppliesWhatWasThere) { ExpireAfterARestart(10); }

TEST(RetentionTest, WhereClocksAreInDoubtOnlyTheTimeThatWentByHereCounts) {
  PartitionCluster cluster(1, WithRetention(10'000));
  cluster.WaitForLeader();
  cluster.witness.doubtful_until_ms = std::numeric_limits<int64_t>::max();
  cluster.Append(1, SetOf(2));
  cluster.clock.wall_ms += kYearMillis;  // somebody set it
  cluster.Ticks(9 * kSecond);
  EXPECT_EQ(StartOf(cluster), 0u);
  cluster.Ticks(2 * kSecond);
  EXPECT_EQ(StartOf(cluster), 2u);
  // Appended by a clock that was a year ahead, and is right again: it goes all the same.
  cluster.Append(1, SetOf(1));
  cluster.clock.wall_ms -= kYearMillis;
  cluster.Ticks(12 * kSecond);
  EXPECT_EQ(StartOf(cluster), 3u);
}

TEST(RetentionTest, TheOldestAreDeletedWhileTheLogIsTooLarge) {
  PartitionCluster cluster(1, WithRetention(-1, 10'000));
  cluster.WaitForLeader();
  const std::string set = SetOf(1, std::string(90, 'x'));
  uint64_t taken = 0;
  for (int i = 0; i < 300; ++i) {
    cluster.Append(1, set);
    if (i % 10 == 0) cluster.Ticks(kSecond);
    taken = cluster.partition(1).applied_bytes() / (static_cast<uint64_t>(i) + 1);
  }
  cluster.Ticks(20 * kSecond);
  const uint64_t compacted = (300 - StartOf(cluster)) * taken;
  EXPECT_GE(compacted, 10'000u);
  EXPECT_LE(compacted, 13'000u);
}

TEST(RetentionTest, ALargeLogThatWasThereBeforeIsCutToItsLimit) {
  PartitionCluster::Options options;
  options.partition.checkpoint_entries = 10;
  PartitionCluster cluster(1, options);
  cluster.WaitForLeader();
  for (int i = 0; i < 300; ++i) cluster.Append(1, SetOf(1, std::string(90, 'x')));
  cluster.Restart(1);
  cluster.WaitForLeader();
  PartitionConfig config;
  config.retention_bytes = 20'000;
  cluster.partition(1).Configure(config);
  cluster.Ticks(20 * kSecond);
  const uint64_t bytes = *cluster.node(1).store->ApproximateBytes(kGroup);
  EXPECT_GE(bytes, 19'000u);
  EXPECT_LE(bytes, 26'000u);
}

TEST(RetentionTest, TheLeaderReportsTheNextExpiry) {
  PartitionCluster cluster(1, WithRetention(100'000));
  cluster.WaitForLeader();
  EXPECT_EQ(cluster.partition(1).retention().outlook().oldest_append_ms, 0);
  const int64_t first_ms = cluster.clock.wall_ms;
  cluster.Append(1, SetOf(2));
  cluster.Ticks(10 * kSecond);
  cluster.Append(1, SetOf(2));
  cluster.Ticks(1);
  for (int opening = 0; opening < 2; ++opening) {
    const Retention::Outlook outlook = cluster.partition(1).retention().outlook();
    EXPECT_EQ(outlook.oldest_append_ms, first_ms) << "opening " << opening;
    EXPECT_EQ(outlook.next_expiry_ms, first_ms + 100'000) << "opening " << opening;
    EXPECT_GT(outlook.next_expiry_bytes, 0u) << "opening " << opening;
    cluster.Restart(1);
    cluster.WaitForLeader();
    cluster.Ticks(16 * kSecond);
  }
}

TEST(RetentionTest, ADeletedTopicThatMayComeBackKeepsItsRecordsAndIsNotServed) {
  PartitionCluster cluster(1, WithRetention(10'000));
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(2));
  const uint64_t waiting = cluster.Fetch(1, {.start = Offset{2}, .min_bytes = 1, .deadline = cluster.now(1) + 1000});
  PartitionConfig config;
  config.shelved = true;
  cluster.partition(1).Configure(config);
  cluster.Settle();
  EXPECT_EQ(cluster.Fetched(1, waiting), "TOPIC_NOT_FOUND");
  EXPECT_EQ(cluster.Produced(1, cluster.Produce(1, SetOf(1))), "TOPIC_NOT_FOUND");
  cluster.Ticks(60 * kSecond);
  cluster.partition(1).Configure({});
  EXPECT_EQ(cluster.Append(1, SetOf(1)), 2u);
  EXPECT_EQ(StartOf(cluster), 0u);
}

}  // namespace
}  // namespace flotilla::partition
