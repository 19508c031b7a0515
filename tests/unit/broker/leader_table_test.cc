#include "server/broker/replicas/leader_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr GroupId kGroup{7};

class LeaderTableTest : public ::testing::Test {
 protected:
  LeaderTable leaders_;
};

TEST_F(LeaderTableTest, TheNewerTermWins) {
  leaders_.Learn(kGroup, {.node = NodeId{2}, .epoch = Term{7}});
  leaders_.Learn(kGroup, {.node = NodeId{1}, .epoch = Term{6}});
  EXPECT_EQ(leaders_.Of(kGroup), (Leader{.node = NodeId{2}, .epoch = Term{7}}));
  leaders_.Learn(kGroup, {.node = NodeId{}, .epoch = Term{8}});
  EXPECT_EQ(leaders_.Of(kGroup).node, NodeId{});
  leaders_.Learn(kGroup, {.node = NodeId{3}, .epoch = Term{8}});
  EXPECT_EQ(leaders_.Of(kGroup).node, NodeId{3});
}

TEST_F(LeaderTableTest, WhoLedInAnEarlierTermLosesNothing) {
  leaders_.Learn(kGroup, {.node = NodeId{2}, .epoch = Term{7}});
  leaders_.Lost(kGroup, Term{6});
  EXPECT_EQ(leaders_.Of(kGroup).node, NodeId{2});
  leaders_.Lost(kGroup, Term{7});
  EXPECT_EQ(leaders_.Of(kGroup), (Leader{.node = NodeId{}, .epoch = Term{7}}));
}

// A node that came back without its disk has another id at the same address, and whoever still takes the old one for the leader asks
// it. To a caller that is an election, which ends; nothing that it should give up for.
TEST(AsOfLeaderTest, AStrangerAtTheLeadersAddressIsNoLeader) {
  for (const Refusal refusal : {Refusal::kNodeMismatch, Refusal::kNotInitialized, Refusal::kClusterMismatch}) {
    const Status seen = AsOfLeader(NodeId{3}, Refuse(refusal, "the call is meant for node 3; this is node 107"));
    EXPECT_EQ(seen.reason(), Reason::kNoLeader) << seen;
    EXPECT_EQ(RefusalOf(seen), Refusal::kNone) << seen;
    EXPECT_THAT(std::string(seen.message()), ::testing::HasSubstr("node 3, which led, is not there any more"));
  }
}

TEST(AsOfLeaderTest, AllElseIsTheAnswer) {
  for (const Status& answer : {Status(), Status(Reason::kNotLeader, "node 2 leads"),
                               Status(Reason::kOutcomeUnknown, "the connection broke"), Refuse(Refusal::kTopicNotFound, "no topic")}) {
    EXPECT_EQ(AsOfLeader(NodeId{3}, answer).ToString(), answer.ToString());
  }
}

}  // namespace
}  // namespace flotilla::broker
