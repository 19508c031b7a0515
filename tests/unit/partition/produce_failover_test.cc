// Producing while the leader fails: each batch is appended once, or its outcome is reported as unknown.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/partition/limits.h"
#include "server/partition/produce.h"
#include "storage/base/random.h"
#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

TEST(ProduceTest, WhatALostLeaderProposedInVainIsNotLeader) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Append(1, SetOf(1));
  cluster.Isolate(1);
  const uint64_t lost = cluster.ProduceSequence(1, 0);
  cluster.Ticks(25);  // it notices that nobody hears it, and does not give up hope yet
  EXPECT_EQ(cluster.Produced(1, lost), "waiting");
  const uint64_t leader = cluster.WaitForLeader();
  ASSERT_NE(leader, 1u);
  const uint64_t again = cluster.ProduceSequence(leader, 0);
  cluster.Heal();
  cluster.Ticks(10);
  EXPECT_EQ(cluster.Produced(1, lost), "NOT_LEADER");
  EXPECT_EQ(cluster.Produced(leader, again), "OK at 1");
}

TEST(ProduceTest, ALeaderThatComesBackHasForgottenWhatItProposedInVain) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Isolate(1);
  for (uint64_t sequence = 0; sequence < 5; ++sequence) cluster.ProduceSequence(1, sequence);
  cluster.Ticks(60);
  const uint64_t other = cluster.WaitForLeader();
  ASSERT_NE(other, 1u);
  cluster.Heal();
  cluster.Ticks(20);
  ASSERT_TRUE(cluster.host(other).TransferLeadership(kGroup, {NodeId{1}, 1}).ok());
  cluster.Ticks(5);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  const uint64_t unknown = cluster.ProduceSequence(1, 3);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, unknown), "UNKNOWN_PRODUCER");
  const uint64_t again = cluster.ProduceSequence(1, 0);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, again), "OK at 0");
}

TEST(ProduceTest, WhenNobodyTellsTheOutcomeIsUnknown) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Isolate(1);
  const uint64_t lost = cluster.Produce(1, SetOf(1));
  cluster.Ticks(100);
  EXPECT_EQ(cluster.Produced(1, lost), "OUTCOME_UNKNOWN");
}

TEST(ProduceTest, AtItsDeadlineACallEndsWithOutcomeUnknown) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.node(2).hold_disk = cluster.node(3).hold_disk = true;
  const uint64_t token = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .deadline = cluster.now(1) + 5});
  cluster.Ticks(4);
  EXPECT_EQ(cluster.Produced(1, token), "waiting");
  cluster.Ticks(1);
  EXPECT_EQ(cluster.Produced(1, token), "OUTCOME_UNKNOWN");
}

TEST(ProduceTest, AClosedPartitionLeavesNobodyWaiting) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.node(1).hold_disk = true;
  const uint64_t proposed = cluster.ProduceSequence(1, 0);
  const uint64_t duplicate = cluster.ProduceSequence(1, 0);
  cluster.host(1).CloseGroup(kGroup);
  cluster.node(1).partition.reset();
  EXPECT_EQ(cluster.Produced(1, proposed), "OUTCOME_UNKNOWN");
  EXPECT_EQ(cluster.Produced(1, duplicate), "OUTCOME_UNKNOWN");
}

// The refusal rests on what the log lacks, and waits until that is sure. A read that began on a leader is released when another one leads
// by then, too: it proves what is applied here, and not who leads.
TEST(ProduceTest, ALeaderThatWasDeposedMeanwhileDoesNotRefuseFromItsPast) {
  PartitionCluster cluster(3, {.store = {.tail_bytes = 1}, .raft_tail_bytes = 1});
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.node(1).hold_readers = true;  // what is committed will be applied later
  cluster.Produce(1, SetOf(1));
  cluster.Settle();
  const uint64_t gap = cluster.ProduceSequence(1, 1);  // 0 is not there
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, gap), "waiting");
  cluster.Isolate(1);
  cluster.Ticks(60);
  const uint64_t leader = cluster.WaitForLeader();
  ASSERT_NE(leader, 1u);
  const uint64_t first = cluster.ProduceSequence(leader, 0);
  cluster.Settle();
  ASSERT_EQ(cluster.Produced(leader, first), "OK at 1");
  cluster.node(1).hold_readers = false;
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, gap), "NO_LEADER");
}

// A producer with several batches in flight, nodes that die in the middle: every batch is appended once,
// in order, and every answer names its offset.
class FailoverTest : public testing::TestWithParam<uint64_t> {};
INSTANTIATE_TEST_SUITE_P(Seeds, FailoverTest, testing::Range<uint64_t>(1, 61));

TEST_P(FailoverTest, NothingIsLostAndNothingIsThereTwice) {
  Random random(GetParam());
  PartitionCluster cluster(3, {.partition = {.checkpoint_bytes = 500}});
  struct Sent {
    uint64_t base_sequence;
    uint64_t node;
    uint64_t token;
  };
  std::map<uint64_t, uint64_t> acknowledged;  // base sequence -> offset
  std::vector<Sent> flying;
  uint64_t next = 0;
  uint64_t duplicates = 0;
  constexpr uint64_t kBatches = 120;
  constexpr size_t kInFlight = 5;
  for (int round = 0; acknowledged.size() < kBatches; ++round) {
    ASSERT_LT(round, 4000);
    const uint64_t leader = cluster.WaitForLeader();
    while (flying.size() < kInFlight && next < kBatches) {
      flying.push_back({next, leader, cluster.ProduceSequence(leader, next)});
      ++next;
      cluster.Rounds(random.Below(4));
    }
    if (random.OneIn(12)) {
      // Some of the batches have left, some are on a disk, and perhaps nobody was told.
      cluster.hold_network = random.OneIn(3);
      for (uint64_t id = 1; id <= 3; ++id) cluster.node(id).hold_disk = random.OneIn(3);
      cluster.Rounds(random.Below(20));
      for (uint64_t id = 1; id <= 3; ++id) cluster.node(id).hold_disk = false;
      cluster.hold_network = false;
      const uint64_t victim = random.OneIn(3) ? random.Between(1, 3) : leader;
      if (random.OneIn(3)) {
        cluster.Isolate(victim);
        cluster.Ticks(random.Between(1, 80));
        cluster.Heal();
      } else {
        cluster.Restart(victim);
      }
    }
    cluster.Ticks(random.Between(0, 2));
    cluster.Settle();
    // Answers in order; at the first one that is not good, all from there are sent again.
    while (!flying.empty()) {
      const Sent& oldest = flying.front();
      const std::string answer = cluster.Produced(oldest.node, oldest.token);
      const bool ok = answer.starts_with("OK") || answer.starts_with("duplicate");
      if (ok) {
        duplicates += answer.starts_with("duplicate");
        acknowledged[oldest.base_sequence] = cluster.node(oldest.node).sinks.produced.at(oldest.token).base_offset.value();
        flying.erase(flying.begin());
        continue;
      }
      ASSERT_THAT(answer, testing::AnyOf("waiting", "NOT_LEADER", "NO_LEADER", "OUTCOME_UNKNOWN", "OUT_OF_ORDER", "TRANSFERRING"));
      const uint64_t now = cluster.WaitForLeader();
      if (answer == "waiting" && now == oldest.node && cluster.Produced(oldest.node, oldest.token) == "waiting" && !random.OneIn(4)) break;
      for (Sent& sent : flying) sent = {sent.base_sequence, now, cluster.ProduceSequence(now, sent.base_sequence)};
      break;
    }
  }
  RecordProperty("duplicates", static_cast<int>(duplicates));
  cluster.WaitForLeader();
  cluster.Ticks(60);
  const uint64_t leader = cluster.WaitForLeader();
  EXPECT_EQ(cluster.partition(leader).high_watermark(), Offset{kBatches});
  for (const auto& [sequence, offset] : acknowledged) EXPECT_EQ(offset, sequence);
  const uint64_t token = cluster.Fetch(leader, {.start = Earliest{}, .max_bytes = limits::kFetchBytesMax});
  cluster.Settle();
  uint64_t sequence = 0;
  for (const FetchedBatch& batch : cluster.node(leader).sinks.fetched.at(token).batches) {
    EXPECT_EQ(batch.records.view(), SetOf(1, std::to_string(sequence)));
    EXPECT_EQ(batch.base_offset.value(), sequence++);
  }
  EXPECT_EQ(sequence, kBatches);
  // Every replica remembers the same.
  std::string state;
  for (uint64_t id = 1; id <= 3; ++id) {
    const Result<raft::SnapshotContent> content = cluster.partition(id).machine().Snapshot();
    ASSERT_TRUE(content.ok());
    const std::string mine(content->chunks.front().view());
    if (state.empty()) state = mine;
    EXPECT_EQ(mine, state) << "node " << id;
  }
}

}  // namespace
}  // namespace flotilla::partition
