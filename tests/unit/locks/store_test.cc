#include "storage/base/random.h"
#include "tests/unit/locks/scene.h"

namespace flotilla::locks {
namespace {

using StoreTest = LockScene;

TEST_F(StoreTest, ASessionEndsAfterItsTtlHoweverManyLeadersThereWere) {
  Open("a", 10'000);
  Pass(3'000);
  ASSERT_TRUE(Renew("a").ok());
  for (int second = 0; second < 10; ++second) {
    ChangeLeader();
    Pass(1'000);
  }
  EXPECT_TRUE(Lives("a"));
  Pass(100);
  EXPECT_FALSE(Lives("a"));
}

TEST_F(StoreTest, NeitherAPauseNorAJumpOfTheClockEndsASession) {
  Open("a", 5'000);
  now_.monotonic += std::chrono::minutes(1);
  now_.wall_ms += 86'400'000;
  EXPECT_EQ(Advance(store_, now_), 0U);
}

TEST_F(StoreTest, ANewLogContinuesBeyondTheLostRevisions) {
  const int64_t lost = Put("/a/x", "1");
  store_ = Store();
  now_.first_log = false;
  ChangeLeader();
  EXPECT_GT(Put("/a/y", "1"), lost);
  ChangeLeader();
  EXPECT_TRUE(WatchFrom(lost + 1).compacted());
}

TEST_F(StoreTest, RevisionsExceedRevisionMinAndSessionsAndWatchesContinue) {
  Open("a");
  const int64_t before = Put("/a/x", "1");
  now_.revision_min = 5'000;
  Pass(100);
  now_.revision_min = 0;
  ChangeLeader();
  EXPECT_EQ(Put("/a/x", "2"), 5'001);
  EXPECT_TRUE(Lives("a"));
  EXPECT_EQ(WatchFrom(before).changes_size(), 2);
}

TEST_F(StoreTest, AnUnsafeRecoveryEndsTheSessionsOnceAndKeepsTheKeys) {
  Open("before");
  Put("/a/x", "kept");
  AppendOnce();
  const int64_t lost = Put("/a/x", "lost");
  store_ = Replayed();
  now_.recovery = 3;
  EXPECT_EQ(Advance(store_, now_), 1U);
  Open("after");
  ChangeLeader();
  EXPECT_TRUE(Lives("after"));
  EXPECT_EQ(WatchFrom(lost + 1).state().at(0).value(), "kept");
  EXPECT_GT(store_.revision(), lost);
}

TEST_F(StoreTest, TheLogStaysShortAndHasEveryRow) {
  Random random(1);
  for (int step = 0; step < 500; ++step) {
    for (uint64_t i = random.Below(6) + 1; i > 0; --i) Put("/a/" + std::to_string(random.Below(random.OneIn(9) ? 40 : 2)), "value");
    AppendOnce();
    ASSERT_TRUE(Replayed().whole()) << step;
  }
  EXPECT_LT(log_.size(), 250U);
}

TEST_F(StoreTest, TheRevisionOutlivesALogThatOnlyGroupsWriteTo) {
  Put("/a/x", "1");
  ASSERT_TRUE(Write("writes {key: '/a/x' remove: true}").ok());
  AppendOnce();
  end_ = Offset{1'000};
  AppendOnce();
  EXPECT_EQ(store_.OldestNeeded(), Offset{1'000});
  EXPECT_EQ(Replayed().revision(), 2);
}

TEST_F(StoreTest, ACopyThatLacksRowsKnowsIt) {
  Put("/a/x", "1");
  Put("/a/y", "1");
  AppendOnce();
  log_.erase(log_.begin());
  EXPECT_FALSE(Replayed().whole());
}

}  // namespace
}  // namespace flotilla::locks
