// When a partition is ticked: rarely while it is idle, and on time while something waits.
#include <gtest/gtest.h>

#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

// Three replicas with one record. Node 1 leads, and all are idle for as long as they can be.
class TicksTest : public testing::Test {
 protected:
  TicksTest() : cluster(3) {
    CHECK_EQ(cluster.WaitForLeader(), 1U);
    cluster.Append(1, SetOf(1));
    cluster.Ticks(40);
    cluster.Ticks(TicksUntilNext());
  }
  raft::Tick TicksUntilNext(uint64_t id = 1) { return cluster.partition(id).next_tick() - cluster.now(id); }
  // How often the partition is ticked within so many ticks of its node.
  uint64_t TickedWithin(raft::Tick ticks, uint64_t id = 1) {
    uint64_t ticked = 0;
    for (; ticks > 0; --ticks) {
      if (TicksUntilNext(id) == 1) ++ticked;
      cluster.Ticks(1);
    }
    return ticked;
  }

  PartitionCluster cluster;
};

TEST_F(TicksTest, AnIdleReplicaIsTickedOnceIn40Ticks) {
  EXPECT_EQ(TickedWithin(200, 1), 5U);
  EXPECT_EQ(TickedWithin(200, 2), 5U);
}

TEST_F(TicksTest, AnIdleReplicaWithAShortRetentionIsTickedOnceIn10Ticks) {
  PartitionConfig config = cluster.config();
  config.retention_ms = 60'000;
  cluster.Configure(config);
  cluster.Ticks(10);
  EXPECT_EQ(TickedWithin(200), 20U);
}

TEST_F(TicksTest, ALongPollDoesNotKeepThePartitionTicking) {
  const uint64_t token = cluster.Fetch(1, {.start = Offset{1}, .min_bytes = 1, .deadline = cluster.now(1) + 1000});
  cluster.Ticks(10);
  EXPECT_EQ(TickedWithin(200), 5U);
  EXPECT_EQ(cluster.Fetched(1, token), "waiting");
}

TEST_F(TicksTest, ALongPollOfAnIdlePartitionEndsAtItsDeadline) {
  const uint64_t token = cluster.Fetch(1, {.start = Offset{1}, .min_bytes = 1, .deadline = cluster.now(1) + 5});
  cluster.Ticks(4);
  EXPECT_EQ(cluster.Fetched(1, token), "waiting");
  cluster.Ticks(1);
  EXPECT_EQ(cluster.Fetched(1, token), "next 1");
}

TEST_F(TicksTest, AFetchWithoutAWaitSeesTheCurrentTick) {
  cluster.Ticks(5);
  const uint64_t token = cluster.Fetch(1, {.start = Offset{1}, .min_bytes = 1, .deadline = cluster.now(1)});
  cluster.Settle();
  EXPECT_EQ(cluster.Fetched(1, token), "next 1");
}

TEST_F(TicksTest, AnAppendToAnIdlePartitionTimesOutAtItsDeadline) {
  cluster.hold_network = true;
  const uint64_t token = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .deadline = cluster.now(1) + 5});
  cluster.Ticks(4);
  EXPECT_EQ(cluster.Produced(1, token), "waiting");
  cluster.Ticks(1);
  EXPECT_EQ(cluster.Produced(1, token), "OUTCOME_UNKNOWN");
}

TEST_F(TicksTest, ANewRetentionAppliesToAnIdlePartitionAtTheNextTick) {
  PartitionConfig config = cluster.config();
  config.retention_ms = 1;
  cluster.Configure(config);
  cluster.Ticks(1);
  EXPECT_EQ(cluster.partition(1).log_start(), Offset{1});
}

TEST_F(TicksTest, ACallDoesNotRestartAStoppedTimer) {
  cluster.partition(1).StopTimer();
  cluster.Append(1, SetOf(1));
  EXPECT_EQ(cluster.partition(1).next_tick(), raft::kNever);
}

TEST(CompactionSlotsTest, PartitionsGetASlotInTheOrderInWhichTheyAsked) {
  const int first = 0;
  const int second = 0;
  const int third = 0;
  const int fourth = 0;
  CompactionSlots slots(1);
  ASSERT_TRUE(slots.Take(&first));
  EXPECT_FALSE(slots.Take(&second));
  EXPECT_FALSE(slots.Take(&third));
  EXPECT_FALSE(slots.Take(&fourth));
  EXPECT_FALSE(slots.Take(&second));
  EXPECT_EQ(slots.Ahead(&fourth), 2U);
  slots.Leave(&third);
  slots.Leave(&first);
  EXPECT_FALSE(slots.Take(&fourth));
  EXPECT_TRUE(slots.Take(&second));
  EXPECT_EQ(slots.Ahead(&fourth), 0U);
  slots.Leave(&second);
  EXPECT_TRUE(slots.Take(&fourth));
}

}  // namespace
}  // namespace flotilla::partition
