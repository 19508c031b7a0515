// Fetches that a follower serves.
#include <gtest/gtest.h>

#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

// Three replicas with the records [0,2).
class FollowerFetchTest : public testing::Test {
 protected:
  FollowerFetchTest() : cluster_(3), leader_(cluster_.WaitForLeader()), follower_(leader_ % 3 + 1) { cluster_.Append(leader_, SetOf(2)); }
  uint64_t Fetch(uint64_t offset, raft::Tick wait = 0) {
    const uint64_t token =
        cluster_.Fetch(follower_, {.start = Offset{offset}, .deadline = cluster_.now(follower_) + wait, .follower_ok = true});
    cluster_.Settle();
    return token;
  }
  std::string Fetched(uint64_t token) { return cluster_.Fetched(follower_, token); }
  bool CaughtUp(uint64_t token) { return cluster_.node(follower_).sinks.fetched.at(token).caught_up; }

  PartitionCluster cluster_;
  const uint64_t leader_;
  const uint64_t follower_;
};

TEST_F(FollowerFetchTest, OnlyACallThatAllowsItIsServed) {
  EXPECT_EQ(Fetched(Fetch(0)), "[0,2) next 2");
  EXPECT_EQ(Fetched(cluster_.Fetch(follower_, {.start = Offset{0}})), "NOT_LEADER");
}

TEST_F(FollowerFetchTest, AWaitingFetchGetsACommitWithoutAHeartbeat) {
  const uint64_t token = Fetch(2, 1000);
  cluster_.Ticks(200);
  EXPECT_EQ(Fetched(token), "waiting");
  cluster_.Append(leader_, SetOf(1));
  EXPECT_EQ(Fetched(token), "[2,3) next 3");
}

TEST_F(FollowerFetchTest, AFollowerWithoutReadersLearnsOfACommitWithTheNextHeartbeat) {
  Fetch(0);
  cluster_.Ticks(100);
  cluster_.Append(leader_, SetOf(1));
  EXPECT_EQ(cluster_.partition(follower_).high_watermark(), Offset{2});
}

TEST_F(FollowerFetchTest, AnOffsetBeyondItsEndIsAwaited) {
  Fetch(0);
  cluster_.node(follower_).hold_disk = true;
  cluster_.Append(leader_, SetOf(3));
  const uint64_t token = Fetch(4);
  EXPECT_EQ(Fetched(token), "waiting");
  cluster_.node(follower_).hold_disk = false;
  cluster_.Settle();
  EXPECT_EQ(Fetched(token), "[2,5) next 5");
}

TEST_F(FollowerFetchTest, ItsOwnEndIsNotTakenForTheEndOfTheLog) {
  Fetch(0);
  cluster_.node(follower_).hold_disk = true;
  cluster_.Append(leader_, SetOf(1));
  const uint64_t with_records = Fetch(0);
  const uint64_t at_its_end = Fetch(2);
  EXPECT_EQ(Fetched(with_records), "[0,2) next 2");
  EXPECT_FALSE(CaughtUp(with_records));
  EXPECT_EQ(Fetched(at_its_end), "waiting");
}

TEST_F(FollowerFetchTest, EntriesThatArriveDuringTheCallDoNotProveThatItIsCaughtUp) {
  Fetch(0);
  const uint64_t token = Fetch(2, 1000);
  cluster_.Append(leader_, SetOf(1));
  EXPECT_EQ(Fetched(token), "[2,3) next 3");
  EXPECT_FALSE(CaughtUp(token));
}

TEST_F(FollowerFetchTest, ALaggingFollowerReleasesItsReadersWithinTwoSecondsAndThenRefusesAtOnce) {
  const uint64_t token = Fetch(2, 1000);
  cluster_.node(follower_).hold_disk = true;
  cluster_.Append(leader_, SetOf(1));
  cluster_.Ticks(41);
  EXPECT_EQ(Fetched(token), "NOT_CAUGHT_UP");
  EXPECT_EQ(Fetched(Fetch(0)), "NOT_CAUGHT_UP");

  cluster_.node(follower_).hold_disk = false;
  cluster_.Ticks(20);
  Fetch(0);  // which makes it ask again
  EXPECT_EQ(Fetched(Fetch(2)), "[2,3) next 3");
}

TEST_F(FollowerFetchTest, AFollowerThatIsCutOffReleasesItsReaders) {
  const uint64_t token = Fetch(2, 1000);
  cluster_.Isolate(follower_);
  cluster_.Ticks(41);
  EXPECT_EQ(Fetched(token), "NOT_CAUGHT_UP");
}

TEST_F(FollowerFetchTest, TheFirstFetchAfterAPauseSeesEveryAcknowledgedTrim) {
  Fetch(0);
  cluster_.Ticks(100);
  cluster_.Trim(leader_, 2);
  cluster_.Settle();
  EXPECT_EQ(Fetched(Fetch(0)), "OFFSET_OUT_OF_RANGE");
}

TEST_F(FollowerFetchTest, AWaitingFetchOutlastsAChangeOfTheLeader) {
  const uint64_t token = Fetch(2, 1000);
  cluster_.Ticks(1);
  ASSERT_TRUE(cluster_.host(leader_).TransferLeadership(kGroup, cluster_.host(follower_).Find(kGroup)->self()).ok());
  cluster_.Settle();
  cluster_.Append(follower_, SetOf(1));
  EXPECT_EQ(Fetched(token), "[2,3) next 3");
}

TEST(FollowerFetchOfNewcomerTest, AReplicaThatIsBeingBuiltRefusesAtOnce) {
  PartitionCluster cluster(2, {.members = 1});
  cluster.WaitForLeader();
  EXPECT_EQ(cluster.Fetched(2, cluster.Fetch(2, {.start = Offset{0}, .follower_ok = true})), "NOT_CAUGHT_UP");
}

}  // namespace
}  // namespace flotilla::partition
