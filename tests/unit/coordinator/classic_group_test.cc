// Kafka's classic group protocol, as scenes between a coordinator and its members.
#include "server/coordinator/groups/classic_group.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>

#include "server/coordinator/groups/limits.h"
#include "server/feature_levels.h"

namespace flotilla::groups {
namespace {

using std::chrono::seconds;
using testing::ElementsAre;
using testing::IsEmpty;

// The session timeout is 10 s, the rebalance timeout 30 s.
struct Joiner {
  std::string id;
  std::string instance = {};
  std::vector<std::string> protocols = {"range"};
  std::string metadata = "subscription";
  std::string type = "consumer";
  bool is_new = false;
  Duration initial_delay = {};
  Duration wait = seconds(60);
};

class ClassicGroupTest : public testing::Test {
 protected:
  ClassicGroup classic() { return ClassicGroup(*group_); }

  static ClassicJoin CallOf(const Joiner& joiner) {
    ClassicJoin call{.member = {},
                     .protocol_type = joiner.type,
                     .new_member = joiner.is_new,
                     .initial_delay = joiner.initial_delay,
                     .wait = joiner.wait};
    call.member.set_member(joiner.id);
    call.member.set_instance(joiner.instance);
    call.member.set_session_ms(10'000);
    call.member.set_rebalance_timeout_ms(30'000);
    for (const std::string& name : joiner.protocols) {
      internal::v1::ClassicProtocolRow& protocol = *call.member.mutable_classic()->add_protocols();
      protocol.set_name(name);
      protocol.set_metadata(joiner.metadata + " for " + name);
    }
    return call;
  }
  static std::string Text(const Status& status) {
    if (status.reason() == Reason::kLimitExceeded) return "LIMIT_EXCEEDED";
    return status.ok() ? "OK" : std::string(RefusalName(RefusalOf(status)));
  }

  // The calls return what the member hears now: "pending", the result, or the error.
  std::string Joined(const MemberIdentity& member) {
    const Result<v1::JoinClassicResponse> response = classic().JoinResponse(member);
    if (!response.ok()) return Text(response.status());
    return response->pending() ? "pending" : "generation " + std::to_string(response->generation()) + " led by " + response->leader();
  }
  std::string Rejoin(const Joiner& joiner) {
    const Status status = classic().Join(CallOf(joiner), now_);
    return status.ok() ? Joined({joiner.id, joiner.instance}) : Text(status);
  }
  std::string Join(Joiner joiner) {
    joiner.is_new = true;
    return Rejoin(joiner);
  }
  std::string Synced(const std::string& member, int32_t generation) {
    const Result<v1::SyncClassicResponse> response = classic().SyncResponse({member}, generation);
    if (!response.ok()) return Text(response.status());
    return response->pending() ? "pending" : response->assignment();
  }
  std::string Sync(const std::string& member, int32_t generation, const std::map<std::string, ClassicSync::Assignment>& assignments = {}) {
    const Status status =
        classic().Sync({.from = {member}, .generation = generation, .assignments = assignments, .wait = seconds(60)}, now_);
    return status.ok() ? Synced(member, generation) : Text(status);
  }
  std::string Heartbeat(const MemberIdentity& member, int32_t generation) { return Text(classic().Heartbeat(member, generation, now_)); }
  std::string Commit(const std::string& member, int32_t generation, uint64_t offset, const std::string& metadata = "") {
    const Status status = classic().AcceptCommit({member}, generation, now_);
    if (status.ok()) group_->Overwrite({{orders_, {.next = Offset{offset}, .metadata = metadata}}}, now_);
    return Text(status);
  }
  std::vector<std::string> Leave(const std::vector<MemberIdentity>& members) {
    std::vector<std::string> results;
    for (const Status& status : group_->RemoveKafkaMembers(members, now_)) results.push_back(Text(status));
    return results;
  }
  Result<PollGrant> Poll(const std::string& member, const PollToken& done = {}) {
    group_->SetClusterView({.feature_level = level_});
    FLOTILLA_RETURN_IF_ERROR(group_->Follow({{"orders", {.id = orders_.topic, .partitions = 2}}}, now_));
    return group_->Poll({.from = {.member = member, .topics = {"orders"}, .session = seconds(10)}, .done = done}, now_);
  }

  // Generation 2, in which the leader "a" has the assignment "A", and "b" has "B".
  void StableWithTwo(const std::string& instance_a = "", const std::string& instance_b = "") {
    Join({.id = "a", .instance = instance_a});
    Join({.id = "b", .instance = instance_b});
    ASSERT_EQ(Rejoin({.id = "a", .instance = instance_a}), "generation 2 led by a");
    ASSERT_EQ(Sync("a", 2, {{"a", {"A", {orders_}}}, {"b", {"B"}}}), "A");
  }
  // The `alive` members send a heartbeat every second.
  void Pass(int count, const std::vector<std::string>& alive = {}) {
    for (int i = 0; i < count; ++i) {
      now_.monotonic += seconds(1);
      now_.wall_ms += 1000;
      group_->Expire(now_);
      for (const std::string& member : alive) Heartbeat({member}, group_->row().generation());
    }
  }
  void Write() { log_.push_back(group_->TakeChange(log_.empty())); }
  // Another coordinator replays the log.
  void FailOver() {
    Write();
    group_ = std::make_unique<Group>("billing", Random(2));
    for (const internal::v1::GroupChange& change : log_) ASSERT_TRUE(group_->Apply(change).ok());
    group_->BeginSessions(now_);
  }
  std::vector<std::string> Members() const {
    std::vector<std::string> ids;
    for (const auto& [id, member] : group_->members()) ids.push_back(id);
    return ids;
  }
  const Group::Partition& Orders() const { return group_->partitions().at(orders_); }

  Random random_{7};
  const PartitionId orders_{Uuid::Random(random_), 0};
  uint32_t level_ = feature::kKafkaGroups.level;
  Now now_{.monotonic = MonotonicTime() + seconds(100), .wall_ms = 1'700'000'000'000};
  std::unique_ptr<Group> group_ = std::make_unique<Group>("billing", Random(1));
  std::vector<internal::v1::GroupChange> log_;
};

// --- Joining

TEST_F(ClassicGroupTest, ANewMemberWaitsUntilTheOthersHaveRejoined) {
  EXPECT_EQ(Join({"a"}), "generation 1 led by a");
  EXPECT_EQ(Sync("a", 1, {{"a", {"all"}}}), "all");
  EXPECT_EQ(Join({"b"}), "pending");
  EXPECT_EQ(Heartbeat({"a"}, 1), "REBALANCE_IN_PROGRESS");
  EXPECT_EQ(Rejoin({"a"}), "generation 2 led by a");
  EXPECT_EQ(Joined({"b"}), "generation 2 led by a");
}

TEST_F(ClassicGroupTest, OnlyTheLeaderGetsTheMembersAndTheirMetadata) {
  Join({"a"});
  Join({.id = "b", .instance = "two", .protocols = {"sticky", "range"}, .metadata = "topics"});
  Rejoin({"a"});
  const v1::JoinClassicResponse leader = *classic().JoinResponse({"a"});
  ASSERT_EQ(leader.members_size(), 2);
  EXPECT_EQ(leader.members(1).instance(), "two");
  EXPECT_EQ(leader.members(1).metadata(), "topics for range");
  EXPECT_FALSE(leader.skip_assignment());
  EXPECT_THAT(classic().JoinResponse({"b"})->members(), IsEmpty());
}

TEST_F(ClassicGroupTest, EachNewMemberRestartsTheInitialDelay) {
  Join({.id = "a", .initial_delay = seconds(3)});
  Pass(2);
  Join({.id = "b", .initial_delay = seconds(3)});
  Pass(2);
  EXPECT_EQ(Joined({"a"}), "pending");
  Pass(1);
  EXPECT_EQ(Joined({"b"}), "generation 1 led by a");
}

TEST_F(ClassicGroupTest, TheRebalanceTimeoutEndsTheInitialDelay) {
  Join({.id = "a", .initial_delay = seconds(60)});
  Pass(30);
  EXPECT_EQ(Joined({"a"}), "generation 1 led by a");
}

TEST_F(ClassicGroupTest, OnlyAnEmptyGroupHasAnInitialDelay) {
  Join({"a"});
  Join({.id = "b", .initial_delay = seconds(3)});
  EXPECT_EQ(Rejoin({"a"}), "generation 2 led by a");
}

TEST_F(ClassicGroupTest, TheCommonProtocolWithTheMostVotesIsSelected) {
  Join({.id = "a", .protocols = {"only-a", "range", "sticky"}});
  Join({.id = "b", .protocols = {"sticky", "range"}});
  Rejoin({.id = "a", .protocols = {"only-a", "range", "sticky"}});
  EXPECT_EQ(group_->row().classic().protocol(), "range") << "the leader breaks the tie";
  Join({.id = "c", .protocols = {"sticky", "range"}});
  Rejoin({.id = "a", .protocols = {"only-a", "range", "sticky"}});
  Rejoin({.id = "b", .protocols = {"sticky", "range"}});
  EXPECT_EQ(group_->row().classic().protocol(), "sticky");
}

TEST_F(ClassicGroupTest, AnIncompatibleMemberIsRefusedWithoutARebalance) {
  StableWithTwo();
  EXPECT_EQ(Join({.id = "c", .protocols = {"sticky"}}), "INCONSISTENT_GROUP_PROTOCOL");
  EXPECT_EQ(Join({.id = "c", .type = "connect"}), "INCONSISTENT_GROUP_PROTOCOL");
  EXPECT_EQ(Rejoin({.id = "b", .protocols = {"sticky"}}), "INCONSISTENT_GROUP_PROTOCOL");
  EXPECT_EQ(Rejoin({"c"}), "UNKNOWN_MEMBER");
  EXPECT_EQ(Heartbeat({"a"}, 2), "OK");
}

TEST_F(ClassicGroupTest, AFollowerStartsARebalanceOnlyWithOtherMetadata) {
  StableWithTwo();
  EXPECT_EQ(Rejoin({"b"}), "generation 2 led by a");
  EXPECT_EQ(Sync("b", 2), "B");
  EXPECT_EQ(Rejoin({.id = "b", .metadata = "more topics"}), "pending");
}

TEST_F(ClassicGroupTest, TheLeaderOfAStableGroupStartsARebalanceUnlessItRetriesItsFirstCall) {
  StableWithTwo();
  EXPECT_EQ(Join({"a"}), "generation 2 led by a");
  EXPECT_EQ(Rejoin({"a"}), "pending");
}

TEST_F(ClassicGroupTest, ARebalanceWaitsForAReservedMemberId) {
  StableWithTwo();
  ASSERT_TRUE(classic().Reserve(CallOf({"c"}), now_).ok());
  EXPECT_EQ(Heartbeat({"a"}, 2), "OK");
  Rejoin({"a"});
  EXPECT_EQ(Rejoin({"b"}), "pending");
  EXPECT_EQ(Rejoin({"c"}), "generation 3 led by a");
}

TEST_F(ClassicGroupTest, AReservedMemberIdExpiresAndLeavesNothingBehind) {
  ASSERT_TRUE(classic().Reserve(CallOf({"a"}), now_).ok());
  EXPECT_FALSE(group_->IsIdle());
  Pass(11);
  EXPECT_TRUE(group_->IsIdle());
  EXPECT_EQ(Rejoin({"a"}), "UNKNOWN_MEMBER");
  EXPECT_FALSE(group_->changed());
}

// --- Syncing

TEST_F(ClassicGroupTest, FollowersWaitForTheLeadersFirstAssignment) {
  Join({"a"});
  Join({"b"});
  Rejoin({"a"});
  EXPECT_EQ(Sync("b", 2, {{"b", {"its own idea"}}}), "pending");
  EXPECT_EQ(Sync("a", 2, {{"b", {"B", {orders_}}}, {"stranger", {"S"}}}), "");
  EXPECT_EQ(Sync("a", 2, {{"a", {"second"}}, {"b", {"second"}}}), "");
  EXPECT_EQ(Synced("b", 2), "B");
  EXPECT_THAT(AssignedPartitions(group_->members().at("b").row.classic()), ElementsAre(orders_));
  EXPECT_THAT(Members(), ElementsAre("a", "b"));
}

TEST_F(ClassicGroupTest, ANewMemberEndsTheWaitForTheAssignment) {
  Join({"a"});
  Join({"b"});
  Rejoin({"a"});
  Sync("b", 2);
  Join({"c"});
  EXPECT_EQ(Synced("b", 2), "REBALANCE_IN_PROGRESS");
  EXPECT_EQ(Sync("a", 2, {{"b", {"late"}}}), "REBALANCE_IN_PROGRESS");
}

TEST_F(ClassicGroupTest, ASyncMustMatchTheGenerationAndTheProtocol) {
  StableWithTwo();
  EXPECT_EQ(Sync("b", 1), "ILLEGAL_GENERATION");
  EXPECT_EQ(Text(classic().Sync({.from = {"b"}, .generation = 2, .protocol = "sticky"}, now_)), "INCONSISTENT_GROUP_PROTOCOL");
  EXPECT_EQ(Text(classic().Sync({.from = {"b"}, .generation = 2, .protocol_type = "consumer", .protocol = "range"}, now_)), "OK");
}

TEST_F(ClassicGroupTest, AMemberThatTheLeaderOmitsLosesItsAssignment) {
  StableWithTwo();
  Rejoin({"a"});
  Rejoin({"b"});
  EXPECT_EQ(Sync("a", 3, {{"b", {"all", {orders_}}}}), "");
  EXPECT_THAT(AssignedPartitions(group_->members().at("a").row.classic()), IsEmpty());
}

// --- Timeouts

TEST_F(ClassicGroupTest, ASilentMemberIsRemovedAfterItsSessionTimeout) {
  StableWithTwo();
  Pass(10, {"b"});
  EXPECT_EQ(Heartbeat({"b"}, 2), "OK");
  Pass(1, {"b"});
  EXPECT_EQ(Heartbeat({"a"}, 2), "UNKNOWN_MEMBER");
  EXPECT_EQ(Rejoin({"b"}), "generation 3 led by b");
}

TEST_F(ClassicGroupTest, AMemberThatDoesNotRejoinIsRemovedAfterTheRebalanceTimeout) {
  StableWithTwo();
  Join({"c"});
  Rejoin({"b"});
  Pass(29, {"a"});
  EXPECT_EQ(Joined({"c"}), "pending") << "the sessions of waiting members do not expire";
  Pass(1, {"a"});
  EXPECT_EQ(Joined({"c"}), "generation 3 led by b");
  Pass(10);
  EXPECT_THAT(Members(), ElementsAre("b", "c"));
  Pass(1);
  EXPECT_THAT(Members(), IsEmpty()) << "their sessions restarted with the response";
}

TEST_F(ClassicGroupTest, TheSessionRunsAgainWhenAWaitTimesOut) {
  StableWithTwo();
  Join({.id = "c", .wait = seconds(5)});
  Pass(15, {"a", "b"});
  EXPECT_THAT(Members(), ElementsAre("a", "b", "c"));
  Pass(1, {"a", "b"});
  EXPECT_THAT(Members(), ElementsAre("a", "b"));
}

TEST_F(ClassicGroupTest, ALeaderThatSendsNoAssignmentIsRemoved) {
  Join({"a"});
  Join({"b"});
  Rejoin({"a"});
  Sync("b", 2);
  Pass(29, {"a"});
  EXPECT_EQ(Synced("b", 2), "pending");
  Pass(1, {"a"});
  EXPECT_EQ(Synced("b", 2), "REBALANCE_IN_PROGRESS");
  EXPECT_EQ(Rejoin({"b"}), "generation 3 led by b");
}

// --- Static members

TEST_F(ClassicGroupTest, ARestartedStaticMemberKeepsItsAssignmentAndFencesItsPredecessor) {
  StableWithTwo("one", "two");
  EXPECT_EQ(Join({.id = "b2", .instance = "two"}), "generation 2 led by a");
  EXPECT_EQ(Sync("b2", 2), "B");
  EXPECT_EQ(Heartbeat({"a", "one"}, 2), "OK");
  EXPECT_EQ(Heartbeat({"b", "two"}, 2), "MEMBER_REPLACED");
  EXPECT_EQ(Rejoin({.id = "b", .instance = "two"}), "MEMBER_REPLACED");
  EXPECT_EQ(Join({.id = "b", .instance = "two"}), "MEMBER_REPLACED") << "a delayed first call";
}

TEST_F(ClassicGroupTest, ARestartedStaticLeaderSkipsTheAssignment) {
  StableWithTwo("one", "two");
  EXPECT_EQ(Join({.id = "a2", .instance = "one"}), "generation 2 led by a2");
  EXPECT_TRUE(classic().JoinResponse({"a2"})->skip_assignment());
  EXPECT_EQ(Sync("a2", 2), "A");
}

TEST_F(ClassicGroupTest, ARestartedStaticMemberStartsARebalanceIfTheProtocolWouldChange) {
  Join({.id = "a", .instance = "one"});
  Sync("a", 1);
  EXPECT_EQ(Join({.id = "a2", .instance = "one", .protocols = {"sticky"}}), "generation 2 led by a2");
}

TEST_F(ClassicGroupTest, ARestartedStaticMemberStartsARebalanceWhileTheLeaderAssigns) {
  Join({"a"});
  Join({.id = "b", .instance = "two"});
  Rejoin({"a"});
  EXPECT_EQ(Join({.id = "b2", .instance = "two"}), "pending") << "the leader assigns to the old member id";
}

TEST_F(ClassicGroupTest, AStaticMemberThatDoesNotRejoinStaysButDoesNotLead) {
  StableWithTwo("one", "");
  Rejoin({.id = "b", .metadata = "more topics"});
  Pass(30, {"a"});
  EXPECT_EQ(Joined({"b"}), "generation 3 led by b");
  EXPECT_THAT(Members(), ElementsAre("a", "b"));
}

TEST_F(ClassicGroupTest, NoGenerationStartsWithoutAMemberThatRejoined) {
  StableWithTwo("one", "");
  Leave({{"b"}});
  Pass(45, {"a"});
  EXPECT_EQ(Heartbeat({"a"}, 2), "REBALANCE_IN_PROGRESS");
  EXPECT_EQ(Rejoin({.id = "a", .instance = "one"}), "generation 3 led by a");
}

// --- Leaving

TEST_F(ClassicGroupTest, SeveralMembersLeaveInOneRebalance) {
  StableWithTwo("one", "two");
  Join({"c"});
  Rejoin({.id = "b", .instance = "two"});
  EXPECT_THAT(Leave({{"", "one"}, {"x", "two"}, {"b"}, {"b"}, {"", ""}}),
              ElementsAre("OK", "MEMBER_REPLACED", "OK", "UNKNOWN_MEMBER", "UNKNOWN_MEMBER"));
  EXPECT_EQ(Joined({"c"}), "generation 3 led by c");
  EXPECT_EQ(Join({"b"}), "UNKNOWN_MEMBER") << "a delayed first call";
}

TEST_F(ClassicGroupTest, AnEmptyGroupWithoutOffsetsIsListedForTenMinutes) {
  Join({.id = "a", .type = "connect"});
  Leave({{"a"}});
  EXPECT_TRUE(group_->IsVisible());
  EXPECT_EQ(group_->row().classic().protocol_type(), "connect");
  EXPECT_FALSE(group_->IsExpired(now_.wall_ms + 600'000));
  EXPECT_TRUE(group_->IsExpired(now_.wall_ms + 600'001));
}

TEST_F(ClassicGroupTest, AForcedResetRemovesTheMembersAndKeepsTheOffsets) {
  StableWithTwo();
  group_->ResetTo(orders_, Offset{3}, now_);
  group_->RemoveAllKafkaMembers("reset", now_);
  EXPECT_EQ(Commit("a", 2, 90), "UNKNOWN_MEMBER");
  EXPECT_EQ(Orders().next, Offset{3});
  EXPECT_FALSE(group_->IsExpired(now_.wall_ms + 600'001));
}

// --- Committed offsets

TEST_F(ClassicGroupTest, ACommitMayGoBackAndReplacesTheMetadata) {
  StableWithTwo();
  EXPECT_EQ(Commit("a", 2, 90, "stream time"), "OK");
  EXPECT_EQ(Orders().metadata, "stream time");
  EXPECT_EQ(Commit("a", 2, 40), "OK");
  EXPECT_EQ(Orders().next, Offset{40});
  EXPECT_EQ(Orders().metadata, "");
}

TEST_F(ClassicGroupTest, AGenerationCommitsUntilTheNextOneStarts) {
  StableWithTwo();
  Rejoin({"a"});
  EXPECT_EQ(Commit("b", 2, 10), "OK");
  Rejoin({"b"});
  EXPECT_EQ(Commit("b", 2, 20), "ILLEGAL_GENERATION");
  EXPECT_EQ(Commit("b", 3, 30), "REBALANCE_IN_PROGRESS");
  EXPECT_EQ(Orders().next, Offset{10});
}

// --- Failover

TEST_F(ClassicGroupTest, AStableGroupSurvivesAFailoverWithoutARebalance) {
  StableWithTwo();
  Write();
  Commit("a", 2, 90, "stream time");
  Pass(9);
  FailOver();
  Pass(9);
  EXPECT_EQ(Heartbeat({"a"}, 2), "OK");
  EXPECT_EQ(Sync("b", 2), "B");
  EXPECT_EQ(Orders().metadata, "stream time");
  EXPECT_FALSE(group_->changed());
}

TEST_F(ClassicGroupTest, ARebalanceContinuesAcrossFailovers) {
  StableWithTwo();
  Write();
  Rejoin({"a"});
  Pass(25, {"b"});
  FailOver();
  EXPECT_EQ(Rejoin({"a"}), "pending");
  Pass(25, {"b"});
  EXPECT_EQ(Rejoin({"b"}), "generation 3 led by a") << "the rebalance timeout restarted";
  FailOver();
  EXPECT_EQ(Rejoin({"a"}), "generation 3 led by a") << "the response was lost";
  EXPECT_EQ(Sync("a", 3, {{"b", {"all"}}}), "");
  FailOver();
  EXPECT_EQ(Sync("b", 3), "all");
}

// --- Group types

TEST_F(ClassicGroupTest, AnEmptyGroupTakesTheTypeOfItsNextMemberAndKeepsItsOffsets) {
  ASSERT_TRUE(Poll("native").ok());
  group_->Begin(orders_, Offset{5}, now_);
  const PollToken delayed{.offsets = {{orders_, {.next = Offset{50}, .mark = Orders().mark}}}};
  EXPECT_EQ(Join({"a"}), "INCONSISTENT_GROUP_PROTOCOL");
  group_->Leave("native", {}, now_);
  Write();

  EXPECT_EQ(Join({"a"}), "generation 1 led by a");
  EXPECT_EQ(Text(Poll("other").status()), "INCONSISTENT_GROUP_PROTOCOL");
  group_->Leave("native", delayed, now_);
  FailOver();
  EXPECT_EQ(group_->partitions().size(), 1U);
  Leave({{"a"}});

  const Result<PollGrant> grant = Poll("other");
  ASSERT_TRUE(grant.ok());
  EXPECT_EQ(grant->partitions.at(0).next, Offset{5});
  EXPECT_FALSE(group_->row().has_classic());
  EXPECT_EQ(Heartbeat({"other"}, 2), "UNKNOWN_MEMBER");
}

TEST_F(ClassicGroupTest, TheTypeIsNotWrittenBelowItsFeatureLevel) {
  level_ = feature::kKafkaGroups.level - 1;
  ASSERT_TRUE(Poll("native").ok());
  EXPECT_EQ(group_->TakeChange(true).row().type(), 0U);
}

TEST_F(ClassicGroupTest, AMemberWithAnUnknownSubscriptionSubscribesToEveryTopic) {
  ClassicJoin call = CallOf({.id = "a", .is_new = true});
  call.member.mutable_classic()->set_subscription_known(true);
  ASSERT_TRUE(classic().Join(call, now_).ok());
  EXPECT_EQ(group_->SubscriberOf("orders"), nullptr);
  Join({"b"});
  EXPECT_NE(group_->SubscriberOf("orders"), nullptr);
}

// --- Limits

TEST_F(ClassicGroupTest, MetadataAndAssignmentsShareOneLimit) {
  const std::string half(limits::kMemberDataBytesMax / 2, 'x');
  EXPECT_EQ(Join({.id = "a", .metadata = half}), "generation 1 led by a");
  EXPECT_EQ(Join({.id = "b", .metadata = half}), "LIMIT_EXCEEDED");
  EXPECT_EQ(Sync("a", 1, {{"a", {half}}}), "LIMIT_EXCEEDED");
  EXPECT_EQ(Sync("a", 1, {{"a", {"small"}}}), "small");
}

TEST_F(ClassicGroupTest, ReservedMemberIdsAreLimited) {
  for (size_t i = 0; i < limits::kMembersMax; ++i) ASSERT_TRUE(classic().Reserve(CallOf({std::to_string(i)}), now_).ok());
  EXPECT_EQ(Text(classic().Reserve(CallOf({"one more"}), now_)), "LIMIT_EXCEEDED");
}

TEST_F(ClassicGroupTest, CommittedOffsetsMustFitIntoOneRecord) {
  const OffsetCommit large{.next = Offset{1}, .metadata = std::string(limits::kOffsetMetadataBytesMax, 'x')};
  std::map<PartitionId, OffsetCommit> offsets;
  for (uint32_t i = 0; i < limits::kPartitionsMax; ++i) offsets[{orders_.topic, i}] = i < 128 ? large : OffsetCommit{};
  ASSERT_EQ(Text(group_->CheckCommitLimits(offsets)), "OK");
  group_->Overwrite(offsets, now_);
  EXPECT_EQ(Text(group_->CheckCommitLimits({{orders_, large}})), "OK");
  EXPECT_EQ(Text(group_->CheckCommitLimits({{{orders_.topic, 128}, large}})), "LIMIT_EXCEEDED");
  EXPECT_EQ(Text(group_->CheckCommitLimits({{{orders_.topic, 10'000}, {}}})), "LIMIT_EXCEEDED");
}

}  // namespace
}  // namespace flotilla::groups
