// Any node that replays the log gets the same groups, wherever the log was trimmed.
#include "server/coordinator/groups/group_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace flotilla::groups {
namespace {

constexpr size_t kSlackBytes = 16 << 20;

class GroupTableTest : public testing::Test {
 protected:
  GroupTableTest() { shapes_["orders"] = {.id = topic_, .partitions = 3}; }

  // Appends the changes to the log, as a coordinator does.
  void Write() {
    coordinator::RecordWriter out(table_.tag(), {.offset = Offset{log_.size()}});
    table_.TakeRecords(out);
    table_.RewriteOverdue(out);
    log_.insert(log_.end(), out.records().begin(), out.records().end());
  }
  void Poll(const std::string& group, const std::string& member) {
    Group& found = table_.Make(group);
    ASSERT_TRUE(found.Follow(shapes_, now_).ok());
    ASSERT_TRUE(found.Poll({.from = {.member = member, .topics = {"orders"}, .session = std::chrono::seconds(60)}}, now_).ok());
  }
  void Commit(const std::string& group, uint64_t offset) { table_.Make(group).ResetTo({topic_, 0}, Offset{offset}, now_); }
  // Another node takes over, and reads what is left of the log.
  GroupTable Reread() const {
    GroupTable table(Random(9), kSlackBytes);
    const Offset start = table_.OldestNeeded().value_or(Offset{log_.size()});
    for (uint64_t i = start.value(); i < log_.size(); ++i) EXPECT_TRUE(table.Replay(log_[i], {.offset = Offset{i}}).ok());
    return table;
  }
  static std::string Everything(GroupTable& table) {
    std::string text;
    for (const auto& [name, group] : table.groups()) text += group->TakeChange(true).SerializeAsString();
    return text;
  }

  Random random_{1};
  const Uuid topic_ = Uuid::Random(random_);
  TopicShapes shapes_;
  Now now_{.monotonic = MonotonicTime(std::chrono::hours(1)), .wall_ms = 1'700'000'000'000};
  GroupTable table_{Random(3), kSlackBytes};
  std::vector<v1::Record> log_;
};

TEST_F(GroupTableTest, ReplayRestoresTheGroups) {
  Poll("a", "one");
  Write();
  Poll("a", "two");
  Poll("b", "three");
  ASSERT_TRUE(table_.Make("b").Join({.from = {.member = "four", .topics = {"orders"}, .session = std::chrono::seconds(60)}}, now_).ok());
  Commit("c", 7);
  Write();
  table_.Make("a").Leave("one", {}, now_);
  Write();
  GroupTable other = Reread();
  EXPECT_EQ(Everything(other), Everything(table_));
}

TEST_F(GroupTableTest, ADeletedGroupStaysDeletedAndItsNameCanBeUsedAgain) {
  Commit("older", 1);  // keeps the log from being trimmed past the deletion
  Write();
  Commit("a", 7);
  Write();
  table_.Delete("a");
  Write();
  EXPECT_EQ(Reread().Find("a"), nullptr);
  Commit("a", 3);
  Write();
  GroupTable other = Reread();
  EXPECT_EQ(other.Find("a")->partitions().begin()->second.next, Offset{3});
}

TEST_F(GroupTableTest, ADeletionIsWrittenEvenIfTheGroupIsRecreatedBeforeTheWrite) {
  Commit("older", 1);  // keeps the log from being trimmed past the deletions
  Commit("reserved", 7);
  Commit("committed", 7);
  Write();
  table_.Delete("reserved");
  table_.Make("reserved");  // as a call that only reserves a member id, which changes no row
  table_.Delete("committed");
  Commit("committed", 3);
  Write();
  GroupTable other = Reread();
  EXPECT_EQ(other.Find("reserved"), nullptr);
  ASSERT_NE(other.Find("committed"), nullptr);
  EXPECT_EQ(other.Find("committed")->partitions().begin()->second.next, Offset{3});
}

TEST_F(GroupTableTest, TheLogCanBeTrimmedAsItGrows) {
  for (int i = 0; i < 200; ++i) Commit("idle-" + std::to_string(i), 1);
  for (uint64_t i = 0; i < 40'000; ++i) {
    Commit("busy", i);
    Write();
  }
  const uint64_t kept = log_.size() - table_.OldestNeeded().value_or(Offset{log_.size()}).value();
  EXPECT_LT(kept, 15'000U);
  GroupTable other = Reread();
  EXPECT_EQ(Everything(other), Everything(table_));
}

}  // namespace
}  // namespace flotilla::groups
