// What a node does about its replicas while they come and go, and after restarts with images that are older than what it did.
#include "server/broker/replicas/replicas.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/broker/replicas_fixture.h"

namespace flotilla::broker {
namespace {

TEST_F(ReplicasTest, FirstMembersKnowEachOtherAndNewcomersKnowNobody) {
  BeginAndConfirm();
  Create(3);
  Follow();
  EXPECT_EQ(Members(), "voters 1,2,3");
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  Follow();
  ASSERT_EQ(Stored(), "none");
  Retarget({On(2), On(3), On(1, 2)});
  Follow();
  EXPECT_EQ(Stored(), "1.2");
  EXPECT_EQ(Members(), "voters -");
}

TEST_F(ReplicasTest, NothingIsMadeBeforeTheImageIsConfirmed) {
  Create(3);
  replicas_->Begin(scene_.shared());
  Ticks(50);
  EXPECT_EQ(Stored(), "none");
  EXPECT_THAT(replicas_->Problem(kPartition), testing::HasSubstr("confirmed"));
  EXPECT_EQ(replicas_->counters().not_open, 1u);
  replicas_->Confirm();
  Settle();
  EXPECT_TRUE(Open());
}

TEST_F(ReplicasTest, TheMetadataCommitIndexIsStoredWithANewReplica) {
  BeginAndConfirm();
  raft::TestMachine machine;
  raft::Answers answers;
  const raft::NewGroup group{
      .group = metadata::kMetadataGroup, .identity = {.self = On(1)}, .configuration = {.voters = {On(1)}}, .campaign = true};
  ASSERT_TRUE(host_->CreateGroup(group, machine, answers).ok());
  Settle();
  const LogIndex commit = host_->Find(group.group)->commit();
  EXPECT_LT(store_->Load(group.group)->hard_state.commit, commit);
  Create(3);
  Follow();
  EXPECT_EQ(store_->Load(group.group)->hard_state.commit, commit);
  Kill();
}

TEST_F(ReplicasTest, WhatIsOnTheDiskIsOpenedBeforeTheImageIsConfirmed) {
  BeginAndConfirm();
  Create(3);
  Follow();
  Restart();
  replicas_->Begin(scene_.shared());
  EXPECT_TRUE(Open());
}

TEST_F(ReplicasTest, AReplicaThatLeavesStaysUntilThatIsSettled) {
  BeginAndConfirm();
  Create(3);
  Follow();
  Retarget({On(2), On(3), On(4, 1)});
  Follow();
  EXPECT_TRUE(Open());
  SettleTarget();
  Follow();
  EXPECT_FALSE(Open());
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaThatWasMovedAwayStaysUntilTheLeaderHasItsRecords) {
  BeginAndConfirm();
  Create(3);
  Follow();
  leaders_answer_.reset();
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  Follow();
  Ticks(100);
  EXPECT_EQ(Stored(), "1.0");
  leaders_answer_ = Status();
  Settle();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, ARestoredReplicaThatHasMovedAwayStopsLeadingAndGoesOnceItIsConfirmed) {
  BeginAndConfirm();
  Create(1);
  Follow();
  ASSERT_TRUE(host_->Find(kPartition)->leads_surely());
  leaders_answer_.reset();
  Retarget({On(2, 1)});
  SettleTarget();
  Follow();
  EXPECT_FALSE(host_->Find(kPartition)->leads_surely());
  leaders_answer_ = Status();
  Settle();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, ALaterLifeSurvivesAnImageThatIsOlder) {
  BeginAndConfirm();
  Create(3);
  Follow();
  const Image older = scene_.shared();
  Retarget({On(1, 1), On(2), On(3)}, metadata::record::MOVE_CAUSE_REBUILD);
  HearALeaderSpeakTo(On(1, 1));
  Follow();
  ASSERT_EQ(Stored(), "1.1");
  Restart();
  replicas_->Begin(older);
  Ticks(50);
  EXPECT_FALSE(Open());
  EXPECT_EQ(Stored(), "1.1");
  Follow();
  EXPECT_TRUE(Open());
  EXPECT_EQ(Stored(), "1.1");
}

TEST_F(ReplicasTest, AReplicaOfAGroupThatWasElsewhereSurvivesAnImageThatIsOlder) {
  Create(3);
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  const Image older = scene_.shared();
  Retarget({On(2), On(3), On(1, 2)});
  BeginAndConfirm();
  ASSERT_EQ(Stored(), "1.2");
  Restart();
  replicas_->Begin(older);
  Ticks(50);
  EXPECT_EQ(Stored(), "1.2");
  Follow();
  EXPECT_TRUE(Open());
}

// It would have forgotten its votes.
TEST_F(ReplicasTest, AReplicaThatWasDestroyedDoesNotComeBackByAnOlderImage) {
  BeginAndConfirm();
  Create(3);
  Follow();
  Retarget({On(2), On(3), On(4, 1)});
  const Image older = scene_.shared();
  SettleTarget();
  Follow();
  ASSERT_EQ(Stored(), "none");
  Restart();
  replicas_->Begin(older);
  Ticks(50);
  EXPECT_EQ(Stored(), "none");
  Follow();
  replicas_->Confirm();
  Settle();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaWhoseTopicCameAndWentBetweenTwoImagesGoes) {
  BeginAndConfirm();
  const Image older = scene_.shared();
  Create(3);
  Follow();
  ASSERT_EQ(Stored(), "1.0");
  Delete();
  Restart();
  replicas_->Begin(older);
  Follow();  // from before the topic to after it
  EXPECT_EQ(Stored(), "1.0");
  replicas_->Confirm();
  Settle();
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaThatIsNotWantedAnyMoreWhileItIsMadeGoesThen) {
  BeginAndConfirm();
  Create(3);
  replicas_->Follow(scene_.shared());  // its making waits for the disk
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  Follow();
  EXPECT_FALSE(Open());
  EXPECT_EQ(Stored(), "none");
}

TEST_F(ReplicasTest, AReplicaThatIsWantedAgainWhileItGoesIsMadeThen) {
  BeginAndConfirm();
  Create(3);
  Follow();
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  replicas_->Follow(scene_.shared());
  ASSERT_TRUE(AnswerComparison());  // its end waits for the disk
  Retarget({On(2), On(3), On(1, 2)});
  Follow();
  EXPECT_TRUE(Open());
  EXPECT_EQ(Stored(), "1.2");
}

TEST_F(ReplicasTest, AFullDiskDelaysAReplica) {
  BeginAndConfirm();
  disk_.SetFreeBytes(0);
  Create(3);
  Follow();
  EXPECT_FALSE(Open());
  disk_.SetFreeBytes(uint64_t{1} << 40);
  Ticks(25);
  EXPECT_TRUE(Open());
}

TEST_F(ReplicasTest, WhoeverLedAndIsGoneIsNotAskedAnyMore) {
  BeginAndConfirm();
  Create(1);
  Follow();
  Ticks(5);
  ASSERT_EQ(leaders_->Of(kPartition).node, NodeId{1});
  Retarget({On(2, 1)});
  SettleTarget();
  Follow();
  EXPECT_EQ(leaders_->Of(kPartition).node, NodeId{});
  // Others are known by hearsay, which is better than nothing.
  leaders_->Learn(kPartition, {.node = NodeId{2}, .epoch = Term{9}});
  EXPECT_EQ(leaders_->Of(kPartition).node, NodeId{2});
}

TEST_F(ReplicasTest, AFollowerThatGoesLeavesTheHintToItsLeader) {
  BeginAndConfirm();
  Create(3);
  Follow();
  leaders_->Learn(kPartition, {.node = NodeId{2}, .epoch = Term{9}});
  Retarget({On(2), On(3), On(4, 1)});
  SettleTarget();
  Follow();
  EXPECT_EQ(leaders_->Of(kPartition).node, NodeId{2});
}

TEST_F(ReplicasTest, ACandidateWithAStalledDiskReportsNoTermThatACrashTakesBack) {
  BeginAndConfirm();
  Create(1);
  Follow();
  Restart();
  replicas_->Begin(scene_.shared());
  replicas_->Confirm();
  for (int tick = 0; tick < 400; ++tick) {
    host_->Tick();
    while (executor_.RunOne() || readers_.RunOne()) {
    }
  }
  const Term campaigned = host_->Find(kPartition)->term();
  const Term reported = leaders_->Of(kPartition).epoch;
  Restart();
  BeginAndConfirm();
  Ticks(50);
  const Leader leader = leaders_->Of(kPartition);
  ASSERT_EQ(leader.node, NodeId{1});
  ASSERT_GT(campaigned, leader.epoch);
  EXPECT_LE(reported, leader.epoch);
}

TEST_F(ReplicasTest, ARestartedNodeGrantsNoPreVoteUntilItsMetadataIsConfirmed) {
  RestartUnconfirmedWithAReplica();
  EXPECT_FALSE(GrantsPreVote());
  replicas_->Confirm();
  EXPECT_TRUE(GrantsPreVote());
}

TEST_F(ReplicasTest, WithoutAControllerElectionsResumeAfterTenSeconds) {
  RestartUnconfirmedWithAReplica();
  Ticks(149);
  EXPECT_FALSE(GrantsPreVote());
  Ticks(1);
  EXPECT_TRUE(GrantsPreVote());
}

TEST_F(ReplicasTest, ALeadershipTransferDoesNotWaitForConfirmedMetadata) {
  RestartUnconfirmedWithAReplica();
  HearFromNode2(Term{6}, raft::VoteRequest{.transfer = true, .campaign_term = Term{6}, .last = {}});
  EXPECT_EQ(network_.votes_granted, 1);
}

TEST_F(ReplicasTest, ATermWithoutALeaderDoesNotHideTheLeaderOfAnEarlierOne) {
  Create(3);
  BeginAndConfirm();
  raft::PeerMessage message{.from = NodeId{3}, .to = NodeId{1}};
  message.messages.push_back({.group = kPartition, .from = On(3), .to = On(1), .term = Term{6}, .body = raft::VoteRequest{}});
  host_->Receive(std::move(message));
  Settle();
  ASSERT_EQ(host_->Find(kPartition)->term(), Term{6});
  leaders_->Learn(kPartition, {.node = NodeId{2}, .epoch = Term{5}});
  EXPECT_EQ(leaders_->Of(kPartition).node, NodeId{2});
}

}  // namespace
}  // namespace flotilla::broker
