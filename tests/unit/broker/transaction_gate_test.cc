#include "server/broker/data/transaction_gate.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class TransactionGateTest : public ::testing::Test, private TransactionGate::Partitions {
 protected:
  static constexpr GroupId kPartition{5};
  struct Write {
    uint64_t transaction = 0;
    uint64_t producer = 0;
  };

  void Append(const std::string& name, const Write& write) {
    const TransactionId id{write.transaction};
    gate_.Admit(kPartition, id, {.producer_id = write.producer}, [this, name, id](const Status& verdict) {
      if (verdict.ok()) open_.insert(id);
      outcomes_.push_back(name + (verdict.ok() ? "" : verdict.reason() == Reason::kNoLeader ? " retried" : " refused"));
    });
  }
  void Marker(uint64_t transaction) {
    gate_.OnMarker(kPartition, TransactionId{transaction});
    open_.erase(TransactionId{transaction});
  }
  // To the oldest enlistment in flight.
  void Respond(const Status& response = {}) {
    const auto done = std::move(enlistments_.front());
    enlistments_.pop_front();
    done(response);
  }

  std::optional<Term> term_ = Term{1};
  std::set<TransactionId> open_;
  std::deque<std::function<void(const Status&)>> enlistments_;
  std::vector<std::string> outcomes_;
  TransactionGate gate_{*this};

 private:
  std::optional<Term> LeaderTerm(GroupId /*group*/) const override { return term_; }
  bool IsTransactionOpen(GroupId /*group*/, TransactionId id) const override { return open_.contains(id); }
  void Enlist(GroupId /*group*/, TransactionId /*id*/, std::function<void(const Status&)> done) override {
    enlistments_.push_back(std::move(done));
  }
};

TEST_F(TransactionGateTest, OneEnlistmentServesAllAppendsOfATransaction) {
  Append("a", {.transaction = 7, .producer = 1});
  Append("b", {.transaction = 7, .producer = 1});
  Append("c", {.transaction = 7});
  EXPECT_THAT(outcomes_, IsEmpty());
  ASSERT_THAT(enlistments_, SizeIs(1));
  Respond();
  Append("d", {.transaction = 7, .producer = 1});
  EXPECT_THAT(outcomes_, ElementsAre("a", "b", "c", "d"));
  EXPECT_THAT(enlistments_, IsEmpty());
  EXPECT_TRUE(gate_.idle());
}

TEST_F(TransactionGateTest, OnlyTheSameSenderWaitsBehindAnEnlistment) {
  Append("first", {.transaction = 7, .producer = 1});
  Append("behind", {.producer = 1});
  Append("other", {.producer = 2});
  Append("alone", {});
  Respond();
  EXPECT_THAT(outcomes_, ElementsAre("other", "alone", "first", "behind"));
}

// KIP-890: such a write reopens the transaction, and holds back readers for ever.
TEST_F(TransactionGateTest, AResponseThatTheMarkerOvertookAppendsNothing) {
  Append("late", {.transaction = 7, .producer = 1});
  Marker(7);
  Respond();
  Append("again", {.transaction = 7, .producer = 1});
  Respond(Refuse(Refusal::kTransactionEnded, "aborted"));
  EXPECT_THAT(outcomes_, ElementsAre("late retried", "again refused"));
}

TEST_F(TransactionGateTest, TheMarkerOfAnotherTransactionChangesNothing) {
  Append("a", {.transaction = 7});
  Marker(8);
  Respond();
  EXPECT_THAT(outcomes_, ElementsAre("a"));
}

TEST_F(TransactionGateTest, AResponseToAnEarlierTermAppendsNothing) {
  Append("a", {.transaction = 7});
  term_ = Term{3};
  Respond();
  EXPECT_THAT(outcomes_, ElementsAre("a retried"));
}

TEST_F(TransactionGateTest, AFollowerDoesNotEnlist) {
  term_.reset();
  Append("a", {.transaction = 7});
  EXPECT_THAT(outcomes_, ElementsAre("a retried"));
  EXPECT_THAT(enlistments_, IsEmpty());
  EXPECT_TRUE(gate_.idle());
}

TEST_F(TransactionGateTest, AQueuedAppendEnlistsAnewIfItsTransactionEndedWhileItWaited) {
  Append("x", {.transaction = 8, .producer = 2});
  Append("a", {.transaction = 7, .producer = 1});
  Append("queued", {.transaction = 8, .producer = 1});
  Respond();
  Marker(8);
  Respond();
  EXPECT_THAT(outcomes_, ElementsAre("x", "a"));
  ASSERT_THAT(enlistments_, SizeIs(1));
  Respond(Refuse(Refusal::kTransactionEnded, "aborted"));
  EXPECT_THAT(outcomes_, ElementsAre("x", "a", "queued refused"));
  EXPECT_TRUE(gate_.idle());
}

TEST_F(TransactionGateTest, AResponseForAClosedReplicaDoesNotServeItsSuccessor) {
  Append("dropped", {.transaction = 7});
  gate_.Forget(kPartition);
  Append("new", {.transaction = 7});
  Respond();
  EXPECT_THAT(outcomes_, IsEmpty());
  Respond();
  EXPECT_THAT(outcomes_, ElementsAre("new"));
}

}  // namespace
}  // namespace flotilla::broker
