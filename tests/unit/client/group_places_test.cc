#include "client/cpp/group_places.h"

#include <gmock/gmock.h>

namespace flotilla::client {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

const TopicPartition kFirst{.topic = "logs", .partition = 0};
const TopicPartition kSecond{.topic = "logs", .partition = 1};

class GroupPlacesTest : public ::testing::Test {
 protected:
  struct Told {
    int32_t partition = 0;
    int64_t epoch = 1;
    int64_t offset = 0;
    bool revoked = false;
    int32_t lost_deliveries = 0;
  };
  // "+0 -1 !2": assigned, revoked, lost.
  std::string Join(const std::vector<Told>& told) {
    v1::JoinGroupResponse answer;
    for (const Told& one : told) {
      v1::AssignedPartition& assigned = *answer.add_partitions();
      assigned.mutable_topic()->set_name("logs");
      assigned.set_partition(one.partition);
      assigned.set_epoch(one.epoch);
      assigned.set_offset(one.offset);
      assigned.set_revoked(one.revoked);
      assigned.set_lost_deliveries(one.lost_deliveries);
    }
    const GroupPlaces::Changes changes = places.OnJoined(answer);
    std::string text;
    const auto add = [&](const char* sign, const std::vector<GroupPlace>& list) {
      for (const GroupPlace& place : list) text += sign + std::to_string(place.partition);
    };
    add("+", changes.assigned);
    add("-", changes.revoked);
    add("!", changes.lost);
    return text;
  }
  std::vector<int64_t> ToCommit() const {
    std::vector<int64_t> offsets;
    for (const GroupPlaces::Commit& commit : places.ToCommit()) offsets.push_back(commit.offset);
    return offsets;
  }

  GroupPlaces places{2};
};

TEST_F(GroupPlacesTest, OnlyProcessedRecordsAreCommitted) {
  EXPECT_EQ(Join({{.partition = 0, .offset = 5}, {.partition = 1}}), "+0+1");
  places.OnReturned(kFirst, 8);
  EXPECT_THAT(ToCommit(), IsEmpty()) << "it is delivered and not yet processed";
  places.Settle();
  places.OnReturned(kFirst, 9);
  EXPECT_THAT(ToCommit(), ElementsAre(8));
  places.OnCommitted(places.ToCommit());
  EXPECT_THAT(ToCommit(), IsEmpty());
}

TEST_F(GroupPlacesTest, APartitionIsReleasedOnceItIsCommitted) {
  Join({{.partition = 0}, {.partition = 1}});
  places.OnReturned(kFirst, 3);
  places.Settle();
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}, {.partition = 1}}), "-0");
  places.Find(kFirst)->let_go = true;
  EXPECT_FALSE(places.Release());
  EXPECT_EQ(places.Held().size(), 2U);
  places.OnCommitted(places.ToCommit());
  EXPECT_TRUE(places.Release());
  EXPECT_EQ(places.Held().size(), 1U);
}

TEST_F(GroupPlacesTest, ARepeatedRevocationStillWaitsForTheApplication) {
  Join({{.partition = 0}});
  places.OnReturned(kFirst, 3);
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}}), "-0");
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}}), "");
  EXPECT_FALSE(places.Release());
}

TEST_F(GroupPlacesTest, APartitionReassignedBeforeItsReleaseIsResumed) {
  Join({{.partition = 0}});
  places.OnReturned(kFirst, 3);
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}}), "-0");
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}}), "") << "it is told once";
  EXPECT_EQ(Join({{.partition = 0}}), "+0");
  EXPECT_EQ(places.Find(kFirst)->position, 3);
  EXPECT_FALSE(places.Find(kFirst)->let_go);
}

TEST_F(GroupPlacesTest, AfterAResetNothingFromBeforeCounts) {
  Join({{.partition = 0}});
  places.OnReturned(kFirst, 100);
  EXPECT_EQ(Join({{.partition = 0, .epoch = 2, .offset = 10}}), "+0!0");
  places.Settle();
  EXPECT_THAT(ToCommit(), IsEmpty());
  EXPECT_EQ(places.Find(kFirst)->position, 10);
}

TEST_F(GroupPlacesTest, ACommitFromBeforeAResetConfirmsNothing) {
  Join({{.partition = 0}});
  places.OnReturned(kFirst, 100);
  places.Settle();
  const auto under_way = places.ToCommit();
  Join({{.partition = 0, .epoch = 2, .offset = 10}});
  places.OnCommitted(under_way);
  places.OnFenced(under_way, "logs", 0);
  places.OnReturned(kFirst, 12);
  places.Settle();
  EXPECT_THAT(ToCommit(), ElementsAre(12));
}

TEST_F(GroupPlacesTest, ARefusedCommitLeavesTheOthers) {
  Join({{.partition = 0}, {.partition = 1}});
  places.OnReturned(kFirst, 1);
  places.OnReturned(kSecond, 2);
  places.Settle();
  EXPECT_FALSE(places.OnFenced(places.ToCommit(), "others", 0));
  EXPECT_TRUE(places.OnFenced(places.ToCommit(), "logs", 0));
  EXPECT_THAT(ToCommit(), ElementsAre(2));
  EXPECT_EQ(Join({{.partition = 0}, {.partition = 1}}), "");
  EXPECT_THAT(ToCommit(), ElementsAre(1, 2)) << "it is this member's after all: a node did not know yet";
}

TEST_F(GroupPlacesTest, AnUnreadPartitionIsReleasedWithoutACallback) {
  EXPECT_EQ(Join({{.partition = 0, .revoked = true}}), "");
  EXPECT_TRUE(places.Release());
}

TEST_F(GroupPlacesTest, SuspectedPoisonRecordsAreDeliveredOneAtATime) {
  Join({{.partition = 0, .lost_deliveries = 1}});
  EXPECT_TRUE(places.IsCareful());
  places.OnReturned(kFirst, 1);
  places.OnReturned(kFirst, 2);
  EXPECT_FALSE(places.IsCareful());
}

}  // namespace
}  // namespace flotilla::client
