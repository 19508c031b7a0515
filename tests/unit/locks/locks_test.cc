#include "tests/unit/locks/scene.h"

namespace flotilla::locks {
namespace {

constexpr int64_t kWaits = -1;
constexpr char kShared[] = "mode: LOCK_MODE_SHARED";

class LocksTest : public LockScene {
 protected:
  LocksTest() {
    for (const char* session : {"a", "b", "c", "d"}) Open(session);
  }
  static AcquireRequest Request(const std::string& session, const std::string& how = "", uint64_t call = 0) {
    return Parsed<AcquireRequest>("lock {name: '/a/l' session: '" + session + "' " + how + "} call: " + std::to_string(call));
  }
  int64_t Ask(const std::string& session, const std::string& how = "", uint64_t call = 0) {
    const AcquireRequest request = Request(session, how, call);
    return TryGrant(store_, request, *Enqueue(store_, request))->value_or(kWaits);
  }
  bool Release(const std::string& session, int64_t token = 0) {
    return Unlock(store_, Parsed<v1::UnlockRequest>("name: '/a/l' session: '" + session + "' token: " + std::to_string(token)))->released();
  }
  void Force(const std::string& how = "") { ASSERT_TRUE(ForceUnlock(store_, Parsed<v1::ForceUnlockRequest>("name: '/a/l' " + how)).ok()); }
  bool Holds(int64_t token) const { return CheckHolds(store_, Parsed<v1::Fence>("name: '/a/l' token: " + std::to_string(token))).ok(); }
};

TEST_F(LocksTest, WaitersAreServedInArrivalOrderByAnyLeader) {
  const int64_t first = Ask("a");
  EXPECT_EQ(Ask("c"), kWaits);
  EXPECT_EQ(Ask("b"), kWaits);
  ChangeLeader();
  EXPECT_EQ(Ask("a"), first);
  Release("a");
  EXPECT_EQ(Ask("b"), kWaits);
  EXPECT_GT(Ask("c"), first);
}

TEST_F(LocksTest, SharersHaveOneTokenAndDoNotOvertakeAnExclusiveWaiter) {
  const int64_t token = Ask("a", kShared);
  EXPECT_EQ(Ask("b", kShared), token);
  EXPECT_EQ(Ask("c"), kWaits);
  EXPECT_EQ(Ask("d", kShared), kWaits);
  Release("a");
  EXPECT_TRUE(Holds(token));
  Release("b");
  EXPECT_GT(Ask("c"), token);
  EXPECT_FALSE(Holds(token));
}

TEST_F(LocksTest, ASemaphoreHasItsPermitsAndNoToken) {
  EXPECT_EQ(Ask("a", "permits: 2"), 0);
  EXPECT_EQ(Ask("b", "permits: 2"), 0);
  EXPECT_EQ(Ask("c", "permits: 2"), kWaits);
  EXPECT_THAT(Enqueue(store_, Request("d", "permits: 3")).status().ToString(), ::testing::HasSubstr("in use as a semaphore of 2"));
  Release("b");
  EXPECT_EQ(Ask("c", "permits: 2"), 0);
}

TEST_F(LocksTest, ClaimsOfOneSessionExcludeEachOther) {
  EXPECT_GT(Ask("a", "claim: '1'"), 0);
  EXPECT_EQ(Ask("a", "claim: '2'"), kWaits);
}

TEST_F(LocksTest, TryOnceDoesNotEnqueue) {
  Ask("a");
  EXPECT_EQ(Enqueue(store_, Request("b", "try_once: true")).status().Detail("owner"), "a");
  EXPECT_EQ(store_.rows().claim_count, 1U);
}

TEST_F(LocksTest, AnOwnerThatComesBackQueuesBehindTheOthers) {
  Open("old", 5'000);
  const int64_t token = Ask("old", "owner: 'host'");
  Ask("a");
  Pass(5'100);
  EXPECT_EQ(Ask("b", "owner: 'host'"), kWaits);
  EXPECT_GT(Ask("a"), token);
  EXPECT_EQ(RefusalOf(Renew("old")), Refusal::kSessionNotFound);
}

TEST_F(LocksTest, AGrantIsWithdrawnOnlyWhenNoCallMayHaveReturnedIt) {
  const int64_t token = Ask("a", "", 1);
  Ask("a", "", 2);
  ChangeLeader();
  Withdraw(store_, Request("a", "", 1));
  EXPECT_TRUE(Holds(token));
  Withdraw(store_, Request("a", "", 2));
  EXPECT_FALSE(Holds(token));
}

TEST_F(LocksTest, LateCopiesOfCallsNeitherTakeNorReleaseTheLock) {
  const int64_t earlier = Ask("a", "", 1);
  Release("a");
  EXPECT_EQ(Enqueue(store_, Request("a", "", 1)).status().reason(), Reason::kCancelled);
  Ask("a", "", 2);
  EXPECT_FALSE(Release("a", earlier));
}

TEST_F(LocksTest, AnAbsentWaiterLosesItsQueuePosition) {
  Ask("a");
  Ask("b");
  Release("a");
  Pass(9'900);
  EXPECT_EQ(Ask("c"), kWaits);
  Pass(200);
  EXPECT_GT(Ask("c"), 0);
}

TEST_F(LocksTest, ForceUnlockRevokesTheTokenAtOnceAndGrantsWhenTheHolderHasStopped) {
  const int64_t token = Ask("a", kShared);
  Force();
  EXPECT_FALSE(Holds(token));
  EXPECT_EQ(RefusalOf(Renew("a")), Refusal::kSessionNotFound);
  EXPECT_EQ(Ask("b", kShared), kWaits);
  Release("a");
  EXPECT_GT(Ask("b", kShared), token);
  Force("at_once: true");
  EXPECT_GT(Ask("c"), token);
}

TEST_F(LocksTest, ASessionServesOneRoot) {
  EXPECT_EQ(RefusalOf(Enqueue(store_, Parsed<AcquireRequest>("lock {name: '/ab/l' session: 'a'}")).status()), Refusal::kSessionNotFound);
}

TEST_F(LocksTest, ASessionHasALimitOfClaims) {
  for (size_t i = 0; i < limits::kSessionClaimsMax; ++i) Ask("a", "claim: '" + std::to_string(i) + "'");
  EXPECT_EQ(Enqueue(store_, Request("a")).status().Detail("limit"), "1000");
}

}  // namespace
}  // namespace flotilla::locks
