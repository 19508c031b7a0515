#include "server/coordinator/groups/assignment.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "storage/base/random.h"

namespace flotilla::groups {
namespace {

using testing::Each;
using testing::ElementsAre;

std::vector<uint32_t> Members(uint32_t count) {
  std::vector<uint32_t> members(count);
  std::iota(members.begin(), members.end(), 0);
  return members;
}

std::vector<uint32_t> LoadsOf(const std::vector<uint32_t>& owners, uint32_t members) {
  std::vector<uint32_t> loads(members);
  for (const uint32_t owner : owners) ++loads[owner];
  return loads;
}

size_t MovesOf(const AssignmentInput& input, const std::vector<uint32_t>& owners) {
  size_t moves = 0;
  for (size_t i = 0; i < owners.size(); ++i) moves += owners[i] != input.partitions[i].holder ? 1 : 0;
  return moves;
}

TEST(AssignmentTest, AssignmentIsBalancedAndSticky) {
  const std::vector<uint32_t> all = Members(2);
  AssignmentInput input{.members = 2, .partitions = {}};
  for (int i = 0; i < 6; ++i) input.partitions.push_back({.holder = 0, .eligible = &all});
  const std::vector<uint32_t> owners = Assign(input);
  EXPECT_THAT(LoadsOf(owners, 2), ElementsAre(3, 3));

  // A third member takes one of each, and nothing moves between the two.
  const std::vector<uint32_t> three = Members(3);
  AssignmentInput grown{.members = 3, .partitions = {}};
  for (const uint32_t owner : owners) grown.partitions.push_back({.holder = owner, .eligible = &three});
  const std::vector<uint32_t> after = Assign(grown);
  EXPECT_THAT(LoadsOf(after, 3), ElementsAre(2, 2, 2));
  for (size_t i = 0; i < after.size(); ++i) EXPECT_TRUE(after[i] == owners[i] || after[i] == 2);
}

TEST(AssignmentTest, ARebalanceMovesOnlyTheNewMembersPartitions) {
  const std::vector<uint32_t> all = Members(4);
  AssignmentInput input{.members = 4, .partitions = {}};
  for (uint32_t i = 0; i < 60; ++i) input.partitions.push_back({.holder = i / 20, .eligible = &all});
  const std::vector<uint32_t> owners = Assign(input);
  EXPECT_THAT(LoadsOf(owners, 4), Each(15));
  EXPECT_EQ(MovesOf(input, owners), 15U);
}

TEST(AssignmentTest, MembersThatComeOneByOneEndWithThePartitionsOfTheirRacks) {
  std::vector<uint32_t> all;
  AssignmentInput input{.members = 0, .partitions = {}, .moves_for_racks = true};
  for (uint32_t i = 0; i < 60; ++i) input.partitions.push_back({.eligible = &all, .rack = 1 + i % 3});
  for (const Rack rack : {1U, 1U, 2U, 3U, 2U, 3U}) {
    all.push_back(input.members++);
    input.member_racks.push_back(rack);
    const std::vector<uint32_t> owners = Assign(input);
    EXPECT_THAT(LoadsOf(owners, input.members), Each(60 / input.members)) << "even shares come first";
    for (size_t i = 0; i < owners.size(); ++i) input.partitions[i].holder = owners[i];
    EXPECT_EQ(Assign(input), owners);
  }
  for (const AssignedPartition& partition : input.partitions) EXPECT_EQ(input.member_racks[partition.holder], partition.rack);
}

TEST(AssignmentTest, RacksAloneMovePartitionsOnlyWhenAskedTo) {
  const std::vector<uint32_t> all = Members(2);
  AssignmentInput input{.members = 2,
                        .partitions = {{.holder = 0, .eligible = &all, .rack = 2}, {.holder = 1, .eligible = &all, .rack = 1}},
                        .member_racks = {1, 2}};
  EXPECT_THAT(Assign(input), ElementsAre(0, 1));
  input.moves_for_racks = true;
  EXPECT_THAT(Assign(input), ElementsAre(1, 0));
}

TEST(AssignmentTest, TheOddPartitionGoesToItsRack) {
  const std::vector<uint32_t> all = Members(2);
  EXPECT_THAT(Assign({.members = 2,
                      .partitions = {{.holder = 0, .eligible = &all, .rack = 1}},
                      .member_racks = {kNoRack, 1},
                      .moves_for_racks = true}),
              ElementsAre(1));
}

TEST(AssignmentTest, MembersGetOnlySubscribedTopics) {
  const std::vector<uint32_t> first = {0};
  const std::vector<uint32_t> second = {1};
  const std::vector<uint32_t> none;
  EXPECT_THAT(Assign({.members = 2,
                      .partitions = {{.holder = 1, .eligible = &first}, {.holder = kNobody, .eligible = &second}, {.eligible = &none}}}),
              ElementsAre(0, 1, kNobody));
}

// Guards against a sticky assignor that improves its result without ever terminating.
TEST(AssignmentTest, LargeGroupsWithUnequalTopicsAreEvenAndStable) {
  Random random(7);
  for (int round = 0; round < 20; ++round) {
    const auto members = static_cast<uint32_t>(random.Between(1, 500));
    std::vector<std::vector<uint32_t>> topics(random.Between(1, 50));
    for (std::vector<uint32_t>& eligible : topics) {
      for (uint32_t member = 0; member < members; ++member) {
        if (random.OneIn(3)) eligible.push_back(member);
      }
    }
    AssignmentInput input{.members = members, .partitions = {}, .moves_for_racks = true};
    for (uint32_t member = 0; round % 2 == 1 && member < members; ++member) input.member_racks.push_back(member % 4);
    for (uint64_t i = random.Between(1, 5000); i > 0; --i) {
      const std::vector<uint32_t>& eligible = topics[random.Below(topics.size())];
      const uint32_t holder = random.OneIn(4) ? kNobody : static_cast<uint32_t>(random.Below(members));
      input.partitions.push_back({.holder = holder, .eligible = &eligible, .rack = static_cast<Rack>(i % 4)});
    }
    const std::vector<uint32_t> owners = Assign(input);
    for (size_t i = 0; i < owners.size(); ++i) {
      const std::vector<uint32_t>& eligible = *input.partitions[i].eligible;
      ASSERT_EQ(owners[i] == kNobody, eligible.empty());
      ASSERT_TRUE(eligible.empty() || std::binary_search(eligible.begin(), eligible.end(), owners[i]));
      input.partitions[i].holder = owners[i];
    }
    // The next coordinator moves nothing.
    input.moves_for_racks = false;
    EXPECT_EQ(MovesOf(input, Assign(input)), 0U) << "round " << round;
  }
}

TEST(RangeAssignmentTest, EachSubscriberGetsOneRangeOfEachTopic) {
  const std::vector<uint32_t> orders = {0, 1, 2};
  const std::vector<uint32_t> payments = {0, 1, 2};
  const std::vector<uint32_t> abandoned;
  const std::vector<uint32_t> tiny = {1, 2};
  AssignmentInput input{.members = 3, .partitions = {}};
  input.partitions.insert(input.partitions.end(), 4, {.holder = 2, .eligible = &orders});
  input.partitions.insert(input.partitions.end(), 4, {.eligible = &payments});
  input.partitions.push_back({.eligible = &abandoned});
  input.partitions.push_back({.eligible = &tiny});
  EXPECT_EQ(AssignRanges(input), (std::vector<uint32_t>{0, 0, 1, 2, 0, 0, 1, 2, kNobody, 1}));
}

}  // namespace
}  // namespace flotilla::groups
