// What a node does about replicas that are damaged, diverged or rebuilt, and after an unsafe recovery.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/broker/replicas_fixture.h"

namespace flotilla::broker {
namespace {

TEST_F(ReplicasTest, AMovedReplicaWithRecordsThatTheLeaderLacksIsKeptAndReportedUntilItsTopicIsDeleted) {
  BeginAndConfirm();
  Create(3);
  Follow();
  leaders_answer_ = raft::Divergence("entry 7");
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  Follow();
  Ticks(100);
  EXPECT_THAT(replicas_->Stopped(), testing::ElementsAre(testing::HasSubstr("orders/0: DATA_LOSS: entry 7")));
  Restart();
  BeginAndConfirm();
  Ticks(100);
  EXPECT_EQ(Stored(), "1.0");
  EXPECT_THAT(replicas_->Stopped(), testing::ElementsAre(testing::HasSubstr("orders/0: DATA_LOSS: entry 7")));
  EXPECT_THAT(replicas_->Damaged(), testing::IsEmpty());
  Delete();
  Follow();
  Ticks(25);
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaThatDivergesStopsAfterARestartAndOnlyAUserRebuildsIt) {
  leaders_answer_ = raft::Divergence("entry 7");
  RestartUnconfirmedWithAReplica();
  replicas_->Confirm();
  EXPECT_TRUE(raft::IsDivergence(host_->Find(kPartition)->fault()));
  EXPECT_THAT(replicas_->Damaged(), testing::IsEmpty());
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  EXPECT_EQ(Stored(), "1.1");
}

TEST_F(ReplicasTest, AReplicaThatHasLessThanItAcknowledgedShowsARollback) {
  BeginAndConfirm();
  Create(3);
  Follow();
  EXPECT_TRUE(replicas_->Rollback().ok());
  HearFromNode2(Term{5}, raft::Heartbeat{.commit = LogIndex{9}});
  EXPECT_TRUE(raft::IsRollback(replicas_->Rollback()));
}

TEST_F(ReplicasTest, ADamagedReplicaIsBuiltAnewUnderANewName) {
  BeginAndConfirm();
  Create(3);
  Follow();
  host_->FailGroup(kPartition, Status(Reason::kDataLoss, "a bit is wrong"));
  Settle();
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  EXPECT_TRUE(Open());
  EXPECT_EQ(Stored(), "1.1");
  EXPECT_EQ(Members(), "voters -");
}

// What it has may be one of two copies of what was acknowledged.
TEST_F(ReplicasTest, ASoundReplicaThatIsBuiltAnewStaysUntilItsGroupGoesOnWithoutIt) {
  BeginAndConfirm();
  Create(3);
  Follow();
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  Ticks(100);
  EXPECT_EQ(Stored(), "1.0");
  EXPECT_EQ(Members(), "voters 1,2,3");
  EXPECT_THAT(replicas_->Problem(kPartition), testing::HasSubstr("have a quorum without it"));
  Restart();
  replicas_->Begin(scene_.shared());
  replicas_->Confirm();
  Ticks(100);
  EXPECT_EQ(Stored(), "1.0");
  EXPECT_EQ(Members(), "voters 1,2,3");
  HearALeaderSpeakTo(On(1, 0));
  Ticks(25);
  EXPECT_EQ(Stored(), "1.0");
  HearALeaderSpeakTo(On(1, 1));
  Ticks(25);
  EXPECT_EQ(Stored(), "1.1");
  EXPECT_EQ(Members(), "voters -");
}

TEST_F(ReplicasTest, AReplicaThatFindsDamageSaysSoUntilItIsBuiltAnew) {
  BeginAndConfirm();
  Create(3);
  Follow();
  EXPECT_THAT(replicas_->Damaged(), testing::IsEmpty());
  EXPECT_THAT(replicas_->Stopped(), testing::IsEmpty());
  host_->FailGroup(kPartition, Status(Reason::kDataLoss, "the checksum of entry 5 is wrong"));
  Settle();
  EXPECT_THAT(replicas_->Damaged(), testing::ElementsAre(metadata::DamagedReplica{.group = kPartition, .replica = On(1)}));
  EXPECT_THAT(replicas_->Stopped(), testing::ElementsAre(testing::HasSubstr("orders/0: DATA_LOSS")));
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  ASSERT_EQ(Stored(), "1.1");
  EXPECT_THAT(replicas_->Damaged(), testing::IsEmpty());
  EXPECT_THAT(replicas_->Stopped(), testing::IsEmpty());
}

TEST_F(ReplicasTest, AReplicaThatDoesNotOpenForDamageSaysSoToo) {
  BeginAndConfirm();
  Create(1);
  Follow();
  Ticks(5);
  ASSERT_EQ(leaders_->Of(kPartition).node, NodeId{1});
  Kill();
  disk_.PowerCut(0);
  ASSERT_TRUE(disk_.FlipBit(kPartition, LogIndex{1}, 12345));
  Boot();
  replicas_->Begin(scene_.shared());
  Ticks(1);
  EXPECT_THAT(replicas_->Damaged(), testing::ElementsAre(metadata::DamagedReplica{.group = kPartition, .replica = On(1)}));
  EXPECT_THAT(replicas_->Stopped(), testing::ElementsAre(testing::HasSubstr("orders/0: DATA_LOSS")));
}

// The damaged entry is a configuration, without which the group does not load; whose remains they are is still known.
TEST_F(ReplicasTest, AReplicaThatDoesNotLoadMakesWayForItsNextLife) {
  BeginAndConfirm();
  Create(3);
  Follow();
  struct : storage::WriteSink {
    void OnWritten(std::span<const storage::WriteDone> done) override { status = done[0].status; }
    Status status = Status(Reason::kStorageFailed, "not written");
  } written;
  storage::WriteTask task{.group = kPartition, .entries = {storage::EntryMaker(kPartition).Configuration("1,2")}};
  ASSERT_TRUE(store_->Submit(std::move(task), written).ok());
  Settle();
  ASSERT_TRUE(written.status.ok()) << written.status;
  Kill();
  ASSERT_TRUE(disk_.FlipBit(kPartition, LogIndex{1}, 12345));
  Boot();
  replicas_->Begin(scene_.shared());
  replicas_->Confirm();
  Ticks(5);
  EXPECT_THAT(replicas_->Damaged(), testing::ElementsAre(metadata::DamagedReplica{.group = kPartition, .replica = On(1)}));
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  Ticks(25);
  EXPECT_EQ(Stored(), "1.1");
}

// What was made wrong, and not found wrong, would be wrong again.
TEST_F(ReplicasTest, AReplicaThatStoppedForAnotherReasonIsNotDamaged) {
  BeginAndConfirm();
  Create(3);
  Follow();
  host_->FailGroup(kPartition, Status(Reason::kReplicaFaulted, "a record of a kind that this program does not know"));
  Settle();
  EXPECT_THAT(replicas_->Damaged(), testing::IsEmpty());
  EXPECT_THAT(replicas_->Stopped(), testing::SizeIs(1));
}

TEST_F(ReplicasTest, ASurvivorLeadsAlone) {
  BeginAndConfirm();
  Create(3);
  Follow();
  ASSERT_EQ(Members(), "voters 1,2,3");
  ChooseSurvivor(On(1), 1);
  Follow();
  Ticks(50);
  EXPECT_EQ(Stored(), "1.1");
  EXPECT_EQ(Members(), "voters 1.1");
  ASSERT_TRUE(Open());
  EXPECT_EQ(replicas_->counters().leading, 1u);
}

// Wherever its node stood when it stopped: at the old image, at the new one, or in between.
TEST_F(ReplicasTest, ASurvivorThatWasDownHearsOfItLater) {
  BeginAndConfirm();
  Create(3);
  Follow();
  const Image older = scene_.shared();
  ChooseSurvivor(On(1), 1);
  Retarget({On(1, 1), On(3, 2), On(4, 3)}, metadata::record::MOVE_CAUSE_REBUILD);  // it grows back already
  Restart();
  replicas_->Begin(older);
  EXPECT_EQ(Members(), "voters 1,2,3");
  Follow();
  Ticks(50);
  EXPECT_EQ(Stored(), "1.1");
  EXPECT_EQ(Members(), "voters 1.1");
  Restart();
  replicas_->Begin(older);
  Ticks(50);
  EXPECT_EQ(Stored(), "1.1");
  EXPECT_FALSE(Open());
  Follow();
  EXPECT_TRUE(Open());
  Restart();
  replicas_->Begin(scene_.shared());
  Ticks(50);
  EXPECT_EQ(Members(), "voters 1.1");
}

TEST_F(ReplicasTest, WhatWasGivenUpIsDeletedWhenItComesBack) {
  BeginAndConfirm();
  Create(3);
  Follow();
  const Image older = scene_.shared();
  ChooseSurvivor(On(3), 1);
  Restart();
  replicas_->Begin(older);
  ASSERT_TRUE(Open());
  Follow();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, ALeaderThatWasGivenUpIsDeletedWithoutALeadershipTransfer) {
  RestartUnconfirmedWithAReplica();
  const Term term = host_->Find(kPartition)->term();
  const Term next{term.value() + 1};
  HearFromNode2(term, raft::VoteReply{.pre_vote = true, .granted = true, .campaign_term = next});
  HearFromNode2(next, raft::VoteReply{.granted = true, .campaign_term = next});
  ASSERT_EQ(replicas_->counters().leading, 1u);
  ChooseSurvivor(On(3), 1);
  Follow();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaThatWasGivenUpDoesNotWaitForItsRebuild) {
  Create(3);
  BeginAndConfirm();
  ChooseSurvivor(On(3), 1);
  Retarget({On(3, 1), On(1, 2), On(2, 3)}, metadata::record::MOVE_CAUSE_REBUILD);
  Follow();
  EXPECT_EQ(Stored(), "1.2");
}

}  // namespace
}  // namespace flotilla::broker
