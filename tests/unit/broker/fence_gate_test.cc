#include "server/broker/data/fence_gate.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/coordinator/locks/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

using ::testing::ElementsAre;

class FenceGateTest : public ::testing::Test {
 protected:
  FenceGateTest() {
    gate_.AskWith([this](const Fence& fence, auto answer) { questions_[fence] = std::move(answer); });
  }
  // Token 0: without a fence.
  void Append(int64_t token, uint64_t producer = 0, const std::string& name = "/l") {
    const std::optional<Fence> fence = token == 0 ? std::nullopt : std::optional(Fence{name, token});
    gate_.Admit(GroupId{1}, fence, {.producer_id = producer}, [this, token](const FenceGate::Check& check) {
      const Status status = check ? check() : Status();
      const bool fenced = RefusalOf(status) == Refusal::kLockFenced;
      outcomes_.push_back(std::to_string(token) + (status.ok() ? "" : fenced ? " fenced" : " again"));
    });
  }
  void Confirm(int64_t token, const std::string& name = "/l") { std::exchange(questions_.at({name, token}), nullptr)({}); }
  void MeetManyOtherLocks() {
    for (size_t i = 0; i < locks::limits::kFencesMax; ++i) {
      Append(1, 0, "/" + std::to_string(i));
      Confirm(1, "/" + std::to_string(i));
    }
    outcomes_.clear();
  }

  Term term_{1};
  FenceGate gate_{[this](GroupId) { return term_; }};
  std::map<Fence, std::function<void(const Status&)>> questions_;
  std::vector<std::string> outcomes_;
};

TEST_F(FenceGateTest, ATokenIsAskedAboutOnceAndShutsOutSmallerOnes) {
  Append(5);
  Confirm(5);
  Append(5);
  Append(4);
  EXPECT_THAT(outcomes_, ElementsAre("5", "5", "4 fenced"));
}

TEST_F(FenceGateTest, AnInventedTokenShutsOutNobody) {
  Append(99);
  questions_.at({"/l", 99})(Refuse(Refusal::kLockFenced, "no"));
  Append(5);
  Confirm(5);
  EXPECT_THAT(outcomes_, ElementsAre("99 fenced", "5"));
}

TEST_F(FenceGateTest, OnlyTheSameSenderWaitsBehindATokenCheck) {
  Append(5, 1);
  Append(0, 1);
  Append(0, 2);
  Confirm(5);
  EXPECT_THAT(outcomes_, ElementsAre("0", "5", "0"));
  EXPECT_TRUE(gate_.idle());
}

TEST_F(FenceGateTest, NeitherTokensNorAnswersOutliveATerm) {
  Append(5);
  Confirm(5);
  Append(6);
  term_ = Term{3};
  Confirm(6);
  Append(5);
  EXPECT_THAT(outcomes_, ElementsAre("5", "6 again"));
}

TEST_F(FenceGateTest, AForgottenLockIsAskedAboutAgain) {
  Append(5);
  Confirm(5);
  MeetManyOtherLocks();
  Append(5);
  EXPECT_THAT(outcomes_, ElementsAre());
}

TEST_F(FenceGateTest, ALateAnswerStillMeetsTheLargerToken) {
  Append(5);
  Append(6);
  Confirm(6);
  MeetManyOtherLocks();
  Confirm(5);
  EXPECT_THAT(outcomes_, ElementsAre("5 fenced"));
}

}  // namespace
}  // namespace flotilla::broker
