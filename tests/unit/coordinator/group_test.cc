// The rules of Poll, as scenes between a coordinator and its members.
#include "server/coordinator/groups/group.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/coordinator/groups/limits.h"
#include "server/feature_levels.h"

namespace flotilla::groups {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

constexpr Duration kSession = std::chrono::seconds(60);

class GroupTest : public testing::Test {
 protected:
  GroupTest() {
    shapes_["orders"] = {.id = topic_, .partitions = 4};
    group_.SetClusterView(Cluster(feature::kGroupDetails.level));
  }

  ClusterView Cluster(uint32_t level) {
    return {.feature_level = level, .rack_of = [this](const PartitionId& id) { return led_in_.at(id.partition); }};
  }
  // Both members poll until the rebalance is done.
  void Settle(const std::string& one, const std::string& other) {
    for (const std::string& member : {one, other, one, other}) Join(member, ReadableBy(member), "instance of " + member);
  }

  PartitionId PartitionAt(uint32_t partition) const { return {topic_, partition}; }

  Result<PollGrant> Call(const std::string& member, const PollToken& done = {}, const std::string& instance = "") {
    EXPECT_TRUE(group_.Follow(shapes_, now_).ok());
    return group_.Poll(
        {.from = {.member = member, .instance = instance, .address = "10.0.0.1", .topics = {"orders"}, .session = kSession}, .done = done},
        now_);
  }
  // Polls, sets missing committed offsets, and gets `records` of each partition.
  PollToken Poll(const std::string& member, const PollToken& done = {}, uint64_t records = 0, const std::string& instance = "") {
    Result<PollGrant> turn = Call(member, done, instance);
    EXPECT_TRUE(turn.ok()) << turn.status();
    if (!turn.ok()) return {};
    PollToken token = turn->token;
    for (const HeldPartition& held : turn->partitions) {
      group_.Begin(held.id, Offset{0}, now_);
      if (records != 0) token.offsets[held.id] = {.next = *group_.partitions().at(held.id).next + records, .mark = held.mark};
    }
    group_.MarkDelivered(member, token, now_);
    return token;
  }
  // Joins with the partitions that the member reads, and returns its new assignment.
  using Reads = std::map<PartitionId, Epoch>;
  Reads Join(const std::string& member, const Reads& reads = {}, const std::string& instance = "") {
    EXPECT_TRUE(group_.Follow(shapes_, now_).ok());
    const Status status = group_.Join({.from = {.member = member,
                                                .instance = instance,
                                                .address = "10.0.0.2",
                                                .topics = {"orders"},
                                                .session = kSession,
                                                .rack = rack_of_[member]},
                                       .reads = reads},
                                      now_);
    EXPECT_TRUE(status.ok()) << status;
    return ReadableBy(member);
  }
  // Without the revoked partitions: what a well-behaved client reads.
  Reads ReadableBy(const std::string& member) {
    Reads reads;
    for (const HeldPartition& held : group_.HeldBy(member)) {
      group_.Begin(held.id, Offset{0}, now_);
      if (!held.revoked) reads[held.id] = held.epoch;
    }
    return reads;
  }
  bool Commit(const std::string& member, uint32_t partition, uint64_t next, Epoch epoch) {
    const std::map<PartitionId, OffsetCommit> offsets = {{PartitionAt(partition), {.next = Offset{next}, .epoch = epoch}}};
    if (group_.FirstFenced(member, offsets) != nullptr) return false;
    group_.Commit(offsets, now_);
    return true;
  }
  std::vector<uint32_t> HeldBy(const std::string& member) const {
    std::vector<uint32_t> held;
    for (const auto& [id, partition] : group_.partitions()) {
      if (partition.holder == member) held.push_back(id.partition);
    }
    return held;
  }
  uint64_t NextOf(uint32_t partition) const { return group_.partitions().at(PartitionAt(partition)).next->value(); }
  void Pass(Duration time) {
    now_.monotonic += time;
    now_.wall_ms += time / std::chrono::milliseconds(1);
  }

  Random random_{1};
  const Uuid topic_ = Uuid::Random(random_);
  TopicShapes shapes_;
  std::vector<std::string> led_in_ = {"east", "west", "east", "west"};
  std::map<std::string, std::string> rack_of_;  // by member
  Now now_{.monotonic = MonotonicTime(std::chrono::hours(1)), .wall_ms = 1'700'000'000'000};
  Group group_{"billing", Random(2)};
};

TEST_F(GroupTest, ATokenCommitsWhatItsAnswerHeld) {
  const PollToken first = Poll("a", {}, 10);
  EXPECT_EQ(NextOf(0), 0U);
  Poll("a", first, 5);
  EXPECT_EQ(NextOf(0), 10U);
  EXPECT_EQ(NextOf(3), 10U);
}

TEST_F(GroupTest, TheSameCallAgainGetsTheSameRecords) {
  const PollToken first = Poll("a", {}, 10);
  Poll("a", first, 10);
  const Result<PollGrant> again = Call("a", first);
  ASSERT_TRUE(again.ok());
  EXPECT_EQ(again->partitions.front().next, Offset{10});
  EXPECT_EQ(again->token.number, 2U);
}

TEST_F(GroupTest, ARebalanceWaitsForUncommittedRecords) {
  const PollToken first = Poll("a", {}, 10);
  EXPECT_THAT(HeldBy("a"), ElementsAre(0, 1, 2, 3));
  const PollToken waiting = Poll("b");
  EXPECT_THAT(HeldBy("b"), IsEmpty());
  EXPECT_TRUE(group_.NeedsRebalance("a"));
  // The same call once more, because its answer was lost: it still has the records.
  EXPECT_TRUE(Call("a", {}).ok());
  EXPECT_THAT(HeldBy("a"), SizeIs(4));
  Poll("a", first, 10);
  EXPECT_THAT(HeldBy("a"), SizeIs(2));
  EXPECT_TRUE(group_.NeedsRebalance("b"));
  Poll("b", waiting);
  EXPECT_THAT(HeldBy("b"), SizeIs(2));
  EXPECT_FALSE(group_.NeedsRebalance("a"));
  EXPECT_FALSE(group_.NeedsRebalance("b"));
}

TEST_F(GroupTest, TwoProcessesWithOneIdAreNotBothServed) {
  PollToken one = Poll("a", {}, 1);
  PollToken other = Poll("a", {}, 1);  // its first call looks like the other's that is repeated
  one = Poll("a", one, 1);
  EXPECT_EQ(RefusalOf(Call("a", other).status()), Refusal::kMemberReplaced);
}

TEST_F(GroupTest, AfterASessionTimeoutAMemberLosesItsPartitionsAndMayRejoin) {
  const PollToken first = Poll("a", {}, 10);
  Pass(kSession + std::chrono::seconds(1));
  Poll("b", {}, 5);
  EXPECT_THAT(HeldBy("b"), SizeIs(4));
  // The late commit still counts.
  Poll("a", first);
  EXPECT_EQ(NextOf(0), 10U);
}

TEST_F(GroupTest, ASuspectedPoisonRecordIsDeliveredAlone) {
  Poll("a", {}, 10);
  EXPECT_FALSE(Call("a")->partitions.front().suspected_poison);
  Pass(kSession + std::chrono::seconds(1));
  const Result<PollGrant> turn = Call("b");
  ASSERT_TRUE(turn.ok());
  EXPECT_TRUE(turn->partitions.front().suspected_poison);
  EXPECT_EQ(turn->partitions.front().lost_deliveries, 1U);
  PollToken token = turn->token;
  token.offsets[PartitionAt(0)] = {.next = Offset{10}, .mark = turn->partitions.front().mark};
  group_.MarkDelivered("b", token, now_);
  const Result<PollGrant> after = Call("b", token);
  EXPECT_FALSE(after->partitions.front().suspected_poison) << "all that the dead one had was passed";
  EXPECT_EQ(after->partitions.front().lost_deliveries, 0U);
}

TEST_F(GroupTest, ARestartedStaticMemberGetsItsPartitionsAtOnce) {
  Poll("old", {}, 3, "worker-1");
  const std::vector<uint32_t> held = HeldBy("old");
  const Result<PollGrant> asked = Call("new", {}, "worker-1");
  ASSERT_TRUE(asked.ok());
  EXPECT_EQ(asked->taken_by, "old");
  EXPECT_THAT(asked->partitions, IsEmpty());
  Poll("new", asked->token, 3, "worker-1");
  EXPECT_EQ(HeldBy("new"), held);
  const Status late = Call("old", {}, "worker-1").status();
  EXPECT_EQ(RefusalOf(late), Refusal::kMemberReplaced);
  EXPECT_THAT(std::string(late.message()), testing::HasSubstr("\"new\""));
}

TEST_F(GroupTest, LeavingCommitsAndGivesPartitionsToOthersAtOnce) {
  const PollToken first = Poll("a", {}, 10);
  group_.Leave("a", first, now_);
  EXPECT_EQ(NextOf(2), 10U);
  const Result<PollGrant> turn = Call("b");
  EXPECT_THAT(turn->partitions, SizeIs(4));
  EXPECT_FALSE(turn->partitions.front().suspected_poison);
  EXPECT_EQ(RefusalOf(Call("a", first).status()), Refusal::kMemberReplaced);
}

TEST_F(GroupTest, TokensFromBeforeAResetCommitNothing) {
  const PollToken first = Poll("a", {}, 10);
  group_.ResetTo(PartitionAt(1), Offset{2}, now_);
  Poll("a", first);
  EXPECT_EQ(NextOf(0), 10U);
  EXPECT_EQ(NextOf(1), 2U);
}

TEST_F(GroupTest, PartitionsThatComeLaterAreReadFromTheirBeginning) {
  Poll("a");
  shapes_["orders"].partitions = 6;
  const Result<PollGrant> turn = Call("a");
  ASSERT_THAT(turn->partitions, SizeIs(6));
  EXPECT_FALSE(turn->partitions[3].later);
  EXPECT_TRUE(turn->partitions[4].later);
  EXPECT_EQ(turn->partitions[4].next, std::nullopt);
}

TEST_F(GroupTest, ARecreatedTopicHasNoCommittedOffsets) {
  const PollToken first = Poll("a", {}, 10);
  group_.ForgetTopic(topic_);
  shapes_["orders"] = {.id = Uuid::Random(random_), .partitions = 1};
  const Result<PollGrant> turn = Call("a", first);
  ASSERT_THAT(turn->partitions, SizeIs(1));
  EXPECT_EQ(turn->partitions.front().next, Offset{0}) << "also for a group that begins at the end";
}

TEST_F(GroupTest, ATopicCreatedAfterTheSubscriptionIsReadFromItsBeginning) {
  const auto begins_at = [this](const std::string& name) {
    shapes_[name] = {.id = Uuid::Random(random_), .partitions = 1};
    EXPECT_TRUE(group_.Follow(shapes_, now_).ok());
    return group_.partitions().at({shapes_[name].id, 0}).next;
  };
  EXPECT_EQ(begins_at("orders-before"), std::nullopt);
  ASSERT_TRUE(group_.Join({.from = {.member = "a", .topics = {"orders*"}, .session = kSession}}, now_).ok());
  EXPECT_EQ(begins_at("orders-meanwhile"), Offset{0});
  group_.Leave("a", {}, now_);
  EXPECT_EQ(begins_at("orders-while-nobody-is-there"), Offset{0});
  EXPECT_EQ(begins_at("what-the-next-member-asks-for"), std::nullopt);
}

TEST_F(GroupTest, AfterDeleteOffsetsTheNextMemberChoosesTheStart) {
  group_.Leave("a", Poll("a", {}, 10), now_);
  group_.DeleteOffsets("orders", {PartitionAt(1)}, now_);
  const Result<PollGrant> turn = Call("b");
  ASSERT_THAT(turn->partitions, SizeIs(4));
  EXPECT_EQ(turn->partitions[0].next, Offset{10});
  EXPECT_EQ(turn->partitions[1].next, std::nullopt);
  group_.Leave("b", {}, now_);
  group_.DeleteOffsets("orders", {PartitionAt(0), PartitionAt(1), PartitionAt(2), PartitionAt(3)}, now_);
  EXPECT_EQ(Call("c")->partitions.at(0).next, std::nullopt);
}

TEST_F(GroupTest, ALateTokenMovesNoCommittedOffsetBack) {
  const PollToken late = Poll("a", {}, 10);
  Pass(kSession + std::chrono::seconds(1));
  Poll("b", Poll("b", {}, 25));
  Poll("a", late);
  EXPECT_EQ(NextOf(0), 25U);
}

TEST_F(GroupTest, SubscriptionsMustFitIntoOneRecord) {
  const std::vector<std::string> topics(limits::kTopicsPerMemberMax, std::string(249, 't'));
  const auto join = [&](size_t number) {
    return group_.Join({.from = {.member = std::to_string(number), .topics = topics, .session = kSession}}, now_);
  };
  size_t joined = 0;
  while (join(joined).ok()) ++joined;
  EXPECT_EQ(join(joined).reason(), Reason::kLimitExceeded);
  EXPECT_THAT(std::string(join(joined).message()), testing::HasSubstr("2116500 bytes of topic names"));
  EXPECT_TRUE(join(0).ok()) << "who is in goes on";
  EXPECT_LT(group_.TakeChange(true).ByteSizeLong(), limits::kRecordBytesMax);
}

TEST_F(GroupTest, OffsetsAreKeptForThirtyDaysAfterTheLastCommit) {
  group_.ResetTo(PartitionAt(0), Offset{5}, now_);
  Pass(std::chrono::hours(24 * 20));
  group_.ResetTo(PartitionAt(0), Offset{6}, now_);
  Pass(std::chrono::hours(24 * 29));
  EXPECT_FALSE(group_.IsExpired(now_.wall_ms));
  Pass(std::chrono::hours(24 * 2));
  EXPECT_TRUE(group_.IsExpired(now_.wall_ms));
}

TEST_F(GroupTest, MorePartitionsThanAGroupMayHaveAreRefused) {
  shapes_["huge"] = {.id = Uuid::Random(random_), .partitions = limits::kPartitionsMax};
  EXPECT_EQ(group_.Follow(shapes_, now_).reason(), Reason::kLimitExceeded);
  EXPECT_THAT(group_.partitions(), IsEmpty());
}

// --- Self-fetching members

TEST_F(GroupTest, ARevokedPartitionMovesWhenItsOwnerReleasesIt) {
  Reads a = Join("a");
  EXPECT_THAT(a, SizeIs(4));
  EXPECT_THAT(Join("b"), IsEmpty());
  EXPECT_THAT(HeldBy("a"), SizeIs(4)) << "it has not heard of b yet";
  // The member learns of the revocation, and still processes the records that it has read.
  const Reads left = Join("a", a);
  EXPECT_THAT(left, SizeIs(2));
  EXPECT_THAT(HeldBy("a"), SizeIs(4));
  EXPECT_THAT(Join("b"), IsEmpty());
  EXPECT_EQ(Join("a", left), left) << "who keeps a partition reads on";
  const Reads b = Join("b");
  EXPECT_THAT(b, SizeIs(2));
  for (const auto& [id, epoch] : b) EXPECT_GT(epoch, a.at(id));
}

TEST_F(GroupTest, MembersOfBothKindsShareOneGroup) {
  const PollToken first = Poll("polls", {}, 10);
  EXPECT_THAT(Join("reads"), IsEmpty());
  Poll("polls", first, 10);
  const Reads reads = Join("reads");
  EXPECT_THAT(reads, SizeIs(2));
  EXPECT_THAT(HeldBy("polls"), SizeIs(2));
  Poll("third");
  EXPECT_THAT(HeldBy("reads"), SizeIs(2)) << "what it reads is not taken from it by another one's call";
}

TEST_F(GroupTest, AnAnswerThatWasLostCostsNothing) {
  const Reads lost = Join("a");
  EXPECT_EQ(Join("a"), lost);
  EXPECT_TRUE(Commit("a", 0, 5, lost.at(PartitionAt(0))));
}

TEST_F(GroupTest, OnlyTheHolderCommitsAndOnlyForward) {
  const Reads a = Join("a");
  const Epoch epoch = a.at(PartitionAt(0));
  EXPECT_TRUE(Commit("a", 0, 7, epoch));
  EXPECT_TRUE(Commit("a", 0, 3, epoch)) << "a late call";
  EXPECT_EQ(NextOf(0), 7U);
  EXPECT_FALSE(Commit("a", 0, 9, epoch - 1));
  EXPECT_FALSE(Commit("b", 0, 9, epoch));
  Pass(kSession + std::chrono::seconds(1));
  const Reads b = Join("b");
  EXPECT_FALSE(Commit("a", 0, 9, epoch)) << "its session ended";
  EXPECT_TRUE(Commit("b", 0, 8, b.at(PartitionAt(0))));
  EXPECT_EQ(NextOf(0), 8U);
}

TEST_F(GroupTest, AResetFencesWhatWasReadBefore) {
  const Reads before = Join("a");
  group_.ResetTo(PartitionAt(1), Offset{2}, now_);
  EXPECT_FALSE(Commit("a", 1, 9, before.at(PartitionAt(1))));
  const Reads after = Join("a", before);
  EXPECT_GT(after.at(PartitionAt(1)), before.at(PartitionAt(1)));
  EXPECT_EQ(after.at(PartitionAt(0)), before.at(PartitionAt(0)));
  EXPECT_TRUE(Commit("a", 1, 9, after.at(PartitionAt(1))));
}

TEST_F(GroupTest, EpochsDoNotRepeatWhenTheGroupIsRecreated) {
  const Epoch before = Join("a").at(PartitionAt(0));
  Pass(std::chrono::milliseconds(1));
  Group anew("billing", Random(3));
  ASSERT_TRUE(anew.Follow(shapes_, now_).ok());
  ASSERT_TRUE(anew.Join({.from = {.member = "a", .topics = {"orders"}, .session = kSession}}, now_).ok());
  EXPECT_GT(anew.HeldBy("a").front().epoch, before);
}

TEST_F(GroupTest, ASelfFetchingStaticMemberReplacesItsPredecessorAtOnce) {
  const Reads old = Join("old", {}, "worker-1");
  const Reads fresh = Join("new", {}, "worker-1");
  EXPECT_THAT(fresh, SizeIs(4));
  EXPECT_GT(fresh.at(PartitionAt(0)), old.at(PartitionAt(0)));
  EXPECT_EQ(RefusalOf(group_.CheckNotDeparted("old")), Refusal::kMemberReplaced);
}

// Nodes that do not know epochs would lose them.
TEST_F(GroupTest, BelowTheirFeatureLevelThereAreNoEpochs) {
  now_.epochs = false;
  Poll("a", {}, 10);
  group_.ResetTo(PartitionAt(1), Offset{2}, now_);
  const internal::v1::GroupChange written = group_.TakeChange(true);
  for (const internal::v1::GroupPartitionRow& row : written.partitions()) EXPECT_EQ(row.epoch(), 0U);
  // After the level is raised, an existing assignment gets an epoch when it needs one.
  now_.epochs = true;
  const Reads reads = Join("a");
  EXPECT_TRUE(Commit("a", 1, 5, reads.at(PartitionAt(1))));
  EXPECT_GT(reads.at(PartitionAt(1)), 0U);
  // A coordinator that has not heard of the new level yet resets all the same.
  now_.epochs = false;
  group_.ResetTo(PartitionAt(1), Offset{2}, now_);
  EXPECT_FALSE(Commit("a", 1, 9, reads.at(PartitionAt(1))));
}

// --- Rebalances

TEST_F(GroupTest, ARebalanceLastsUntilTheLastPartitionHasMoved) {
  Join("a");
  Join("b");
  Pass(std::chrono::milliseconds(300));
  Join("a", ReadableBy("a"));
  EXPECT_EQ(group_.PartitionsRebalancing(), 2U);
  EXPECT_EQ(group_.row().settled_at_ms(), 0);
  Pass(std::chrono::milliseconds(20));
  Join("b");
  Pass(std::chrono::seconds(5));
  Join("b", ReadableBy("b"));
  EXPECT_EQ(group_.row().change(), "member \"b\" joined");
  EXPECT_EQ(group_.row().settled_at_ms() - group_.row().changed_at_ms(), 320);
}

TEST_F(GroupTest, MembersGetWhatIsLedInTheirRacksAndKeepItWhenLeadersMove) {
  rack_of_ = {{"a", "east"}, {"b", "west"}, {"b-again", "west"}};
  Settle("a", "b");
  EXPECT_THAT(HeldBy("a"), ElementsAre(0, 2));
  EXPECT_THAT(HeldBy("b"), ElementsAre(1, 3));
  led_in_ = {"west", "east", "west", "east"};
  Join("b-again", {}, "instance of b");
  EXPECT_EQ(group_.PartitionsRebalancing(), 0U) << "an instance started again";
  Group elsewhere("billing", Random(3));
  ASSERT_TRUE(elsewhere.Apply(group_.TakeChange(true)).ok());
  elsewhere.SetClusterView(Cluster(feature::kGroupDetails.level));
  ASSERT_TRUE(elsewhere.Follow(shapes_, now_).ok());
  EXPECT_EQ(elsewhere.PartitionsRebalancing(), 0U) << "the coordinator moved";
}

TEST_F(GroupTest, BelowTheirFeatureLevelRacksAndDurationsAreNotWritten) {
  group_.SetClusterView(Cluster(feature::kGroupDetails.level - 1));
  rack_of_ = {{"a", "east"}};
  Settle("a", "b");
  const internal::v1::GroupChange written = group_.TakeChange(true);
  EXPECT_EQ(written.members(0).rack(), "");
  EXPECT_FALSE(written.row().has_settled_at_ms());
  EXPECT_THAT(written.row().last_asked(), IsEmpty());
}

TEST(MatchesTopicTest, NamesAndPrefixes) {
  EXPECT_TRUE(MatchesTopic("orders", "orders"));
  EXPECT_FALSE(MatchesTopic("orders", "orders2"));
  EXPECT_TRUE(MatchesTopic("orders*", "orders2"));
  EXPECT_TRUE(MatchesTopic("*", "anything"));
  EXPECT_FALSE(MatchesTopic("orders*", "order"));
}

}  // namespace
}  // namespace flotilla::groups
