// Scenes of the way to the disk: order, refusals, failures, rows, and groups that close with work under way.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/raft_node/host_cluster.h"

namespace flotilla::raft {
namespace {

using testing::ElementsAre;

TEST(HostStorageTest, NothingIsAcknowledgedBeforeItIsDurable) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.node(2).hold_disk = true;
  cluster.node(3).hold_disk = true;
  const uint64_t token = cluster.Propose(1, "a");
  cluster.Settle();
  EXPECT_EQ(cluster.ProposalReason(1, token), "waiting");
  cluster.node(2).hold_disk = false;
  cluster.Settle();
  EXPECT_EQ(cluster.ProposalReason(1, token), "OK");
}

TEST(HostStorageTest, CommitIndexesAreStoredInOneWriteAndOnlyWhenTheyHaveAdvanced) {
  constexpr GroupId kOther{8};
  HostCluster cluster(3);
  for (const GroupId group : {kGroup, kOther}) {
    cluster.CreateEverywhere(group);
    cluster.WaitForLeader(group);
    cluster.ProposeAll(1, {"a", "b"}, group);
  }
  cluster.Ticks(10);
  const storage::MemoryStore& store = *cluster.node(2).store;
  ASSERT_LT(store.Load(kGroup)->hard_state.commit, LogIndex{3});
  const uint64_t syncs = store.Syncs().syncs;
  for (int call = 0; call < 2; ++call) {
    cluster.host(2).StoreCommits();
    cluster.Settle();
  }
  EXPECT_EQ(store.Syncs().syncs, syncs + 1);
  EXPECT_EQ(store.Load(kGroup)->hard_state.commit, LogIndex{3});
  EXPECT_EQ(store.Load(kOther)->hard_state.commit, LogIndex{3});
}

TEST(HostStorageTest, OnlyTheFirstElectionAfterARestartOfAllReplicasSkipsManyTerms) {
  HostOptions options;
  options.core.skipped_terms_max = 1'000'000;
  HostCluster cluster(3, options);
  cluster.CreateEverywhere();
  EXPECT_EQ(cluster.core(cluster.WaitForLeader()).term(), Term{1});
  for (const uint64_t node : {1, 2, 3}) cluster.Restart(node);
  const uint64_t leader = cluster.WaitForLeader();
  const Term skipped_to = cluster.core(leader).term();
  EXPECT_GT(skipped_to, Term{10});
  cluster.Ticks(10);
  cluster.Kill(leader);
  cluster.Ticks(100);
  EXPECT_LT(cluster.core(cluster.WaitForLeader()).term(), skipped_to + 10);
}

TEST(HostStorageTest, OnlyAnAppointedReplicaThatHasSeenTheCreationTakesTermOne) {
  HostOptions options;
  options.core.skipped_terms_max = 1;
  HostCluster cluster(3, options);
  cluster.CreateEverywhere(kGroup, {}, /*appointed=*/0);
  EXPECT_GT(cluster.core(cluster.WaitForLeader()).term(), Term{1});

  constexpr GroupId kLate{8};
  const Configuration voters = HostCluster::VotersOf({1, 2, 3});
  for (const uint64_t node : {2, 3}) ASSERT_TRUE(cluster.Create(node, kLate, voters).ok());
  TestNode& first = cluster.node(1);
  const NewGroup late{
      .group = kLate, .identity = {.self = voters.voters[0]}, .configuration = voters, .campaign = true, .learned_late = true};
  ASSERT_TRUE(first.host->CreateGroup(late, *(first.machines[kLate] = std::make_unique<TestMachine>()), first.answers).ok());
  cluster.Settle();
  ASSERT_EQ(cluster.WaitForLeader(kLate), 1U);
  EXPECT_GT(cluster.core(1, kLate).term(), Term{1});
}

TEST(HostStorageTest, AVoterThatForgotItsVoteDoesNotHideADivergence) {
  HostOptions options;
  options.core.skipped_terms_max = 1'000'000;
  HostCluster cluster(3, options);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.Ticks(10);
  cluster.Isolate(1);
  cluster.Ticks(2 * options.core.election_ticks);
  const uint64_t intact = cluster.core(2).leads_surely() ? 2 : 3;
  const uint64_t restored = 5 - intact;
  const auto commit = [&](uint64_t node, const std::string& payload) {
    const uint64_t token = cluster.Propose(node, payload);
    cluster.Settle();
    return cluster.ProposalReason(node, token);
  };
  ASSERT_EQ(commit(intact, "old history"), "OK");

  cluster.Heal();
  cluster.Isolate(intact);
  ASSERT_TRUE(cluster.host(restored).DestroyGroup(kGroup, cluster.node(restored).answers).ok());
  cluster.Settle();
  cluster.node(restored).machines.erase(kGroup);
  ASSERT_TRUE(cluster.Create(restored, kGroup, HostCluster::VotersOf({1, 2, 3})).ok());
  cluster.Ticks(100);
  ASSERT_EQ(commit(1, "new history"), "OK");

  cluster.Heal();
  cluster.Ticks(200);
  EXPECT_TRUE(IsDivergence(cluster.core(1).fault()) || IsDivergence(cluster.core(intact).fault()));
}

TEST(HostStorageTest, ARestartedReplicaLetsTheMajorityOfAnOlderLeaderElectFirst) {
  storage::GroupState state{.group = kGroup, .hard_state = {.term = Term{7}, .commit = LogIndex{5}}};
  state.bounds.start = state.bounds.end = {.last = {.term = Term{7}, .index = LogIndex{5}}};
  state.snapshot = {.anchor = state.bounds.start, .configuration = EncodeConfiguration(HostCluster::VotersOf({1, 2, 3}))};
  const CoreOptions options{.group = kGroup, .self = {.node = NodeId{3}, .incarnation = 1}};
  RaftCore core(options, state, LogIndex{5}, Random(1), 0);
  EXPECT_LT(core.NextDeadline(), 2 * options.election_ticks);
  core.Step({.group = kGroup, .from = {.node = NodeId{1}, .incarnation = 1}, .to = options.self, .term = Term{2}, .body = Heartbeat{}});
  EXPECT_GT(core.NextDeadline(), 4 * options.election_ticks);
}

TEST(HostStorageTest, TruncatedEntriesAreCounted) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.Isolate(1);
  cluster.ProposeAll(1, {"a", "b"});
  cluster.Ticks(100);
  cluster.Heal();
  cluster.Ticks(100);
  EXPECT_EQ(cluster.host(1).counters().entries_truncated, 2U);
  EXPECT_EQ(cluster.host(2).counters().entries_truncated, 0U);
}

TEST(HostStorageTest, ASnapshotThatEndsBelowACommittedOffsetDoesNotReplaceTheLog) {
  storage::GroupState state{.group = kGroup, .hard_state = {.term = Term{1}, .commit = LogIndex{5}}};
  state.bounds.start = state.bounds.end = {.last = {.term = Term{1}, .index = LogIndex{5}}, .end_offset = Offset{1300}};
  state.snapshot = {.anchor = state.bounds.start, .configuration = EncodeConfiguration(HostCluster::VotersOf({1, 2, 3}))};
  const ReplicaId self{.node = NodeId{3}, .incarnation = 1};
  const auto fault_after_snapshot_to = [&](uint64_t offset) {
    RaftCore core({.group = kGroup, .self = self}, state, LogIndex{5}, Random(1), 0);
    storage::SnapshotMeta meta = state.snapshot;
    meta.anchor = {.last = {.term = Term{2}, .index = LogIndex{9}}, .end_offset = Offset{offset}};
    core.Step({.group = kGroup, .from = {.node = NodeId{1}, .incarnation = 1}, .to = self, .term = Term{2}, .body = SnapshotInstall{meta}});
    return core.fault();
  };
  EXPECT_TRUE(IsDivergence(fault_after_snapshot_to(1299)));
  EXPECT_TRUE(fault_after_snapshot_to(1300).ok());
}

TEST(HostStorageTest, AppendsLeaveWhileTheOwnDiskStillWrites) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.node(1).hold_disk = true;
  const uint64_t token = cluster.Propose(1, "a");
  cluster.Settle();
  EXPECT_EQ(cluster.core(1).commit(), LogIndex{2});
  // Applied is committed and durable here.
  EXPECT_EQ(cluster.ProposalReason(1, token), "waiting");
  cluster.node(1).hold_disk = false;
  cluster.Settle();
  EXPECT_EQ(cluster.ProposalReason(1, token), "OK");
}

TEST(HostStorageTest, TasksThatAFullQueueRefusedAreWrittenInOrder) {
  HostCluster cluster(1);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.node(1).watched->refuse_overloaded = 3;
  const uint64_t first = cluster.Propose(1, "a");
  cluster.Settle();
  const uint64_t second = cluster.Propose(1, "b");
  cluster.Settle();
  EXPECT_EQ(cluster.ProposalReason(1, first), "waiting");
  cluster.Ticks(1);
  EXPECT_EQ(cluster.ProposalReason(1, second), "waiting");
  cluster.Ticks(1);
  EXPECT_EQ(cluster.ProposalReason(1, first), "OK");
  EXPECT_EQ(cluster.ProposalReason(1, second), "OK");
  EXPECT_THAT(cluster.machine(1).payloads, ElementsAre("a", "b"));
}

TEST(HostStorageTest, AFullDiskRefusesDataAndThenGoesOn) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.node(1).disk.SetFreeBytes(0);
  const uint64_t found_out = cluster.Propose(1, "a");
  cluster.Settle();
  const uint64_t refused = cluster.Propose(1, "b");
  EXPECT_EQ(cluster.ProposalReason(1, refused), "DISK_FULL");
  cluster.Ticks(100);
  EXPECT_EQ(cluster.LeaderOf(), 1u);  // votes and heartbeats go on
  EXPECT_TRUE(cluster.core(1).fault().ok());
  cluster.node(1).disk.SetFreeBytes(uint64_t{1} << 40);
  cluster.Ticks(25);
  EXPECT_EQ(cluster.ProposalReason(1, found_out), "OK");
  cluster.ProposeAll(1, {"c"});
  EXPECT_THAT(cluster.machine(1).payloads, ElementsAre("a", "c"));
}

TEST(HostStorageTest, AFailedSyncStopsEveryGroupOfTheNode) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.CreateEverywhere(GroupId{8});
  cluster.WaitForLeader();
  cluster.WaitForLeader(GroupId{8});
  cluster.node(1).disk.FailSync();
  const uint64_t token = cluster.Propose(1, "a");
  const uint64_t read = cluster.Read(1, GroupId{8});
  cluster.node(1).hold_disk = false;
  cluster.Settle();
  EXPECT_EQ(cluster.ProposalReason(1, token), "OUTCOME_UNKNOWN");
  EXPECT_NE(cluster.ReadReason(1, read), "waiting");
  ASSERT_TRUE(cluster.machine(1).fault.has_value());
  EXPECT_EQ(cluster.machine(1).fault->reason(), Reason::kStorageFailed);
  ASSERT_TRUE(cluster.machine(1, GroupId{8}).fault.has_value());
  EXPECT_EQ(cluster.ProposalReason(1, cluster.Propose(1, "b")), "STORAGE_FAILED");
  // The others go on without it.
  cluster.Ticks(60);
  EXPECT_TRUE(cluster.LeaderOf() == 2 || cluster.LeaderOf() == 3);
}

TEST(HostStorageTest, ADamagedEntryStopsTheReplicaThatNeedsIt) {
  HostOptions options;
  options.core.tail_bytes_max = 0;
  HostCluster cluster(3, options, {.tail_bytes = 0});
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.Isolate(3);
  cluster.ProposeAll(1, {"a", "b", "c"});
  ASSERT_TRUE(cluster.node(1).disk.FlipBit(kGroup, LogIndex{3}, 5));
  cluster.Heal();
  cluster.Ticks(20);
  ASSERT_TRUE(cluster.machine(1).fault.has_value());
  EXPECT_EQ(cluster.machine(1).fault->reason(), Reason::kDataLoss);
  cluster.Ticks(60);
  EXPECT_EQ(cluster.LeaderOf(), 2u);  // the only one left that has it all
}

TEST(HostStorageTest, AGroupClosesWithWorkUnderWayAndOpensAgain) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.node(1).hold_disk = true;
  const uint64_t token = cluster.Propose(1, "a");
  const uint64_t read = cluster.Read(1);
  cluster.hold_network = true;
  cluster.Settle();
  cluster.host(1).CloseGroup(kGroup);
  EXPECT_EQ(cluster.ProposalReason(1, token), "OUTCOME_UNKNOWN");
  EXPECT_EQ(cluster.ReadReason(1, read), "CANCELLED");
  EXPECT_EQ(cluster.host(1).Find(kGroup), nullptr);
  // What it had given to the writer may still change its log.
  EXPECT_EQ(cluster.Open(1).reason(), Reason::kGroupExists);
  cluster.node(1).hold_disk = false;
  cluster.hold_network = false;
  cluster.Settle();
  ASSERT_TRUE(cluster.Open(1).ok());
  cluster.Ticks(60);
  for (uint64_t id : {1, 2, 3}) EXPECT_THAT(cluster.machine(id).payloads, ElementsAre("a")) << id;
}

TEST(HostStorageTest, AMachineMayCloseItsGroupFromACallback) {
  // The sink closes the group as soon as it is answered.
  struct ClosingSink final : ProposalSink {
    RaftHost* host = nullptr;
    int answers = 0;
    void OnProposal(uint64_t, const Status&, const storage::EntryHeader&) override {
      ++answers;
      host->CloseGroup(kGroup);
    }
  } sink;
  HostCluster cluster(1);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  sink.host = &cluster.host(1);
  const std::vector<Proposal> one = {{.record_count = 1, .payload = Bytes::Static("x")}};
  ASSERT_TRUE(cluster.host(1).Propose(kGroup, one, 1, sink).ok());
  ASSERT_TRUE(cluster.host(1).Propose(kGroup, one, 2, sink).ok());
  cluster.Settle();
  EXPECT_EQ(sink.answers, 2);
  EXPECT_EQ(cluster.host(1).Find(kGroup), nullptr);
  cluster.Ticks(5);
}

TEST(HostStorageTest, AGroupThatIsClosedWhileItIsMadeDoesNotOpen) {
  HostCluster cluster(1);
  ASSERT_TRUE(cluster.Create(1, kGroup, HostCluster::VotersOf({1})).ok());
  cluster.host(1).CloseGroup(kGroup);
  cluster.Settle();
  EXPECT_EQ(cluster.host(1).Find(kGroup), nullptr);
  EXPECT_TRUE(cluster.node(1).answers.groups.empty());
  ASSERT_TRUE(cluster.Open(1).ok());  // but it was made
  EXPECT_EQ(cluster.WaitForLeader(), 1u);
}

TEST(HostStorageTest, RowsRideWithTheNextEntries) {
  HostCluster cluster(1);
  cluster.CreateEverywhere(kGroup, {.rows = true});
  cluster.WaitForLeader();
  cluster.node(1).watched->keep_tasks = true;
  cluster.ProposeAll(1, {"a", "b"});
  const std::vector<storage::WriteTask>& tasks = cluster.node(1).watched->tasks;
  ASSERT_EQ(tasks.size(), 2u);  // no write of their own
  EXPECT_EQ(tasks[1].state.size(), 1u);
}

TEST(HostStorageTest, RowsOfAnIdleGroupAreWrittenAfterAWhile) {
  HostOptions options;
  options.rows_delay_ticks = 5;
  HostCluster cluster(1, options);
  cluster.CreateEverywhere(kGroup, {.rows = true});
  cluster.WaitForLeader();
  cluster.ProposeAll(1, {"a"});
  cluster.Ticks(6);
  cluster.Restart(1);
  EXPECT_THAT(cluster.machine(1).payloads_in_rows, ElementsAre("a"));
  EXPECT_EQ(cluster.machine(1).applied, LogIndex{2});
}

TEST(HostStorageTest, RowsThatWereLostComeAgain) {
  HostCluster cluster(1);
  cluster.CreateEverywhere(kGroup, {.rows = true});
  cluster.WaitForLeader();
  cluster.ProposeAll(1, {"a", "b", "c"});
  cluster.Restart(1);  // before the rows of "c" were written
  ASSERT_THAT(cluster.machine(1).payloads_in_rows, ElementsAre("a", "b"));
  cluster.WaitForLeader();
  EXPECT_THAT(cluster.machine(1).payloads, ElementsAre("a", "b", "c"));
}

TEST(HostStorageTest, RefusedRowsKeepTheirOrder) {
  HostOptions options;
  options.rows_delay_ticks = 2;
  HostCluster cluster(1, options);
  cluster.CreateEverywhere(kGroup, {.rows = true});
  cluster.WaitForLeader();
  cluster.ProposeAll(1, {"a"});
  cluster.node(1).disk.SetFreeBytes(0);
  cluster.Ticks(5);
  cluster.node(1).disk.SetFreeBytes(uint64_t{1} << 40);
  cluster.node(1).watched->keep_tasks = true;
  cluster.ProposeAll(1, {"b"});
  cluster.Ticks(30);
  std::vector<std::string> rows;
  for (const storage::WriteTask& task : cluster.node(1).watched->tasks) {
    for (const storage::StateWrite& row : task.state) rows.emplace_back(row.value.view());
  }
  EXPECT_TRUE(std::is_sorted(rows.begin(), rows.end())) << testing::PrintToString(rows);
  ASSERT_FALSE(rows.empty());
  EXPECT_EQ(rows.front(), "2\na");
  EXPECT_EQ(rows.back(), "3\na\nb");
}

TEST(HostStorageTest, AVoteIsNotRefusedOnAccountOfRows) {
  HostCluster cluster(3);
  cluster.CreateEverywhere(kGroup, {.rows = true});
  cluster.WaitForLeader();
  cluster.ProposeAll(1, {"a"});
  for (uint64_t id : {1, 2, 3}) cluster.node(id).disk.SetFreeBytes(0);
  cluster.Kill(1);
  cluster.Ticks(100);
  EXPECT_NE(cluster.LeaderOf(), 0u);
}

TEST(HostStorageTest, AFullDiskIsNoReasonNotToCutTheLog) {
  HostCluster cluster(1);
  cluster.CreateEverywhere(kGroup, {.chunk_bytes = limits::kSnapshotChunkBytes});
  cluster.WaitForLeader();
  cluster.ProposeAll(1, {"a", "b"});
  cluster.node(1).disk.SetFreeBytes(0);
  ASSERT_TRUE(cluster.host(1).TakeSnapshot(kGroup).ok());
  cluster.Ticks(20);
  EXPECT_EQ(cluster.core(1).log().first(), cluster.core(1).applied() + 1);
  EXPECT_TRUE(cluster.core(1).fault().ok());
}

TEST(HostStorageTest, WorkThatIsPostedOutlivesItsHost) {
  HostCluster cluster(3);
  cluster.CreateEverywhere();
  cluster.WaitForLeader();
  cluster.Propose(1, "a");
  EXPECT_GT(cluster.node(1).executor.size(), 0u);
  cluster.Kill(1);  // runs what was posted
  EXPECT_EQ(cluster.node(1).executor.size(), 0u);
}

}  // namespace
}  // namespace flotilla::raft
