// Transactional poll tokens and pending offsets.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/coordinator/groups/group.h"
#include "server/coordinator/groups/limits.h"

namespace flotilla::groups {
namespace {

class TransactionalGroupTest : public testing::Test {
 protected:
  using Verdict = TokenVerdict::Kind;
  static constexpr Duration kTimeout = std::chrono::seconds(60);
  static constexpr TransactionId kFirst{11};
  static constexpr TransactionId kSecond{22};

  PartitionId At(uint32_t partition) const { return {topic_, partition}; }

  // A transactional poll of the topic's only partition that returns `records` records, if the member owns the partition.
  PollToken Poll(const std::string& member, uint64_t records, const PollToken& done = {}) {
    EXPECT_TRUE(group_.Follow({{"orders", {.id = topic_, .partitions = 1}}}, now_).ok());
    const Result<PollGrant> grant =
        group_.Poll({.from = {.member = member, .topics = {"orders"}, .session = kTimeout}, .done = done, .transactional = true}, now_);
    EXPECT_TRUE(grant.ok()) << grant.status();
    if (!grant.ok()) return {};
    PollToken token = grant->token;
    for (const HeldPartition& held : grant->partitions) {
      group_.Begin(held.id, Offset{0}, now_);
      const Offset first = *group_.partitions().at(held.id).next;
      if (records != 0) token.offsets[held.id] = {.next = first + records, .mark = held.mark, .first = first};
    }
    group_.MarkDelivered(member, token, now_);
    return token;
  }
  Verdict Check(const std::string& member, const PollToken& token) const { return group_.CheckToken(member, token).kind; }

  Status Add(TransactionId transaction, uint64_t next, const std::string& metadata = "", uint32_t partition = 0) {
    return group_.AddPendingOffsets(transaction, {{At(partition), {.next = Offset{next}, .metadata = metadata}}}, now_);
  }
  void Commit(TransactionId transaction) { group_.ApplyMarker({.id = transaction, .outcome = TransactionOutcome::kCommitted}, now_); }
  void Abort(TransactionId transaction) { group_.ApplyMarker({.id = transaction, .outcome = TransactionOutcome::kAborted}, now_); }

  // "offset" or "offset:metadata".
  std::string Committed(uint32_t partition = 0) const {
    const auto at = group_.partitions().find(At(partition));
    if (at == group_.partitions().end() || !at->second.next) return "none";
    return std::to_string(at->second.next->value()) + (at->second.metadata.empty() ? "" : ":" + at->second.metadata);
  }
  void Replicate() { ASSERT_TRUE(follower_.Apply(group_.TakeChange(false)).ok()); }
  void Pass(Duration time) {
    now_.monotonic += time;
    now_.wall_ms += time / std::chrono::milliseconds(1);
    group_.Expire(now_);
  }

  Random random_{1};
  const Uuid topic_ = Uuid::Random(random_);
  Now now_{.monotonic = MonotonicTime(std::chrono::hours(1)), .wall_ms = 1'700'000'000'000};
  Group group_{"billing", Random(2)};
  Group follower_{"billing", Random(3)};
};

// --- Transactional tokens

TEST_F(TransactionalGroupTest, ATokenSurvivesItsEncoding) {
  group_.ResetTo(At(0), Offset{7}, now_);
  const PollToken token = Poll("a", 10);
  ASSERT_TRUE(token.transactional);
  const Result<PollToken> decoded = DecodePollToken(Encode(token));
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(*decoded, token);
}

TEST_F(TransactionalGroupTest, ATokenCommitsNothingInPollOrLeave) {
  const PollToken second = Poll("a", 10, Poll("a", 10));
  EXPECT_EQ(Committed(), "0");
  group_.Leave("a", second, now_);
  EXPECT_EQ(Committed(), "0");
}

TEST_F(TransactionalGroupTest, ACommittedTokenIsRecognizedAfterAFailover) {
  const PollToken token = Poll("a", 10);
  Replicate();
  ASSERT_EQ(Check("a", token), Verdict::kValid);
  group_.CommitToken("a", token, kFirst, now_);
  EXPECT_EQ(Committed(), "10");
  Replicate();
  const TokenVerdict verdict = follower_.CheckToken("a", token);
  EXPECT_EQ(verdict.kind, Verdict::kCommitted);
  EXPECT_EQ(verdict.transaction, kFirst);
}

TEST_F(TransactionalGroupTest, OnlyOneOfTwoTokensForTheSameRecordsCommits) {
  const PollToken first = Poll("a", 10);
  const PollToken redelivered = Poll("a", 15, first);
  ASSERT_EQ(Check("a", redelivered), Verdict::kValid);
  group_.CommitToken("a", first, kFirst, now_);
  EXPECT_EQ(Check("a", redelivered), Verdict::kOutdated);
}

TEST_F(TransactionalGroupTest, ATokenIsOutdatedAfterARebalance) {
  const PollToken token = Poll("a", 10);
  ASSERT_EQ(Check("a", token), Verdict::kValid);
  Pass(2 * kTimeout);
  EXPECT_EQ(Check("a", token), Verdict::kOutdated);
  Poll("b", 10);
  Poll("a", 0, token);
  EXPECT_THAT(group_.CheckToken("a", token).why, testing::HasSubstr("no longer assigned"));
}

TEST_F(TransactionalGroupTest, AResetToTheSameOffsetOutranksAToken) {
  const PollToken token = Poll("a", 10);
  ASSERT_EQ(Check("a", token), Verdict::kValid);
  group_.ResetTo(At(0), Offset{0}, now_);
  EXPECT_EQ(Check("a", token), Verdict::kOutdated);
}

TEST_F(TransactionalGroupTest, APendingOffsetOutranksAToken) {
  const PollToken token = Poll("a", 10);
  ASSERT_EQ(Check("a", token), Verdict::kValid);
  ASSERT_TRUE(Add(kFirst, 10).ok());
  EXPECT_EQ(Check("a", token), Verdict::kOutdated);
}

TEST_F(TransactionalGroupTest, ATokenThatDoesNotAdvanceIsOutdated) {
  PollToken token = Poll("a", 10);
  ASSERT_EQ(Check("a", token), Verdict::kValid);
  token.offsets.at(At(0)).next = Offset{0};
  EXPECT_EQ(Check("a", token), Verdict::kOutdated);
}

TEST_F(TransactionalGroupTest, ACommitRenewsTheSession) {
  const PollToken token = Poll("a", 10);
  Pass(kTimeout * 3 / 4);
  group_.CommitToken("a", token, kFirst, now_);
  Pass(kTimeout * 3 / 4);
  ASSERT_TRUE(group_.members().contains("a"));
  EXPECT_EQ(group_.members().at("a").busy_since_ms, 0);
}

TEST_F(TransactionalGroupTest, RecordsOfALostMemberAreSuspectedUnlessItCommittedThem) {
  group_.CommitToken("a", Poll("a", 10), kFirst, now_);
  Pass(2 * kTimeout);
  Poll("b", 10);
  EXPECT_FALSE(group_.HeldBy("b").at(0).suspected_poison);
  Pass(2 * kTimeout);
  group_.Leave("c", Poll("c", 1), now_);
  Poll("d", 1);
  EXPECT_TRUE(group_.HeldBy("d").at(0).suspected_poison);
  EXPECT_EQ(group_.HeldBy("d").at(0).lost_deliveries, 2U);
}

// --- Pending offsets

TEST_F(TransactionalGroupTest, ACommitMarkerCommitsPendingOffsetsWithTheirMetadata) {
  ASSERT_TRUE(Add(kFirst, 10, "ten").ok());
  EXPECT_TRUE(group_.IsTransactionOpen(kFirst));
  EXPECT_TRUE(group_.HasPendingOffset(At(0)));
  EXPECT_FALSE(group_.HasPendingOffset(At(1)));
  EXPECT_EQ(Committed(), "none");
  Commit(kFirst);
  EXPECT_EQ(Committed(), "10:ten");
  EXPECT_FALSE(group_.IsTransactionOpen(kFirst));
  EXPECT_FALSE(group_.HasPendingOffset(At(0)));
}

TEST_F(TransactionalGroupTest, AnAbortMarkerDropsOnlyItsOwnPendingOffsets) {
  ASSERT_TRUE(Add(kFirst, 10).ok());
  ASSERT_TRUE(Add(kSecond, 5).ok());
  EXPECT_EQ(group_.pending().ByPartition().at(At(0)).transaction, kFirst);
  Abort(kFirst);
  EXPECT_EQ(Committed(), "none");
  EXPECT_TRUE(group_.HasPendingOffset(At(0)));
  Commit(kSecond);
  EXPECT_EQ(Committed(), "5");
}

TEST_F(TransactionalGroupTest, PendingOffsetsOnlyMoveForward) {
  ASSERT_TRUE(Add(kFirst, 10, "ten").ok());
  ASSERT_TRUE(Add(kFirst, 5, "delayed").ok());
  Commit(kFirst);
  EXPECT_EQ(Committed(), "10:ten");
  ASSERT_TRUE(Add(kSecond, 7, "delayed").ok());
  Commit(kSecond);
  EXPECT_EQ(Committed(), "10:ten");
}

TEST_F(TransactionalGroupTest, AnEqualOffsetReplacesTheMetadata) {
  group_.Overwrite({{At(0), {.next = Offset{10}, .metadata = "old"}}}, now_);
  ASSERT_TRUE(Add(kFirst, 10, "newer").ok());
  ASSERT_TRUE(Add(kFirst, 10, "newest").ok());
  Commit(kFirst);
  EXPECT_EQ(Committed(), "10:newest");
}

TEST_F(TransactionalGroupTest, AResetOutranksPendingOffsets) {
  ASSERT_TRUE(Add(kFirst, 10).ok());
  ASSERT_TRUE(Add(kFirst, 20, "", 1).ok());
  Replicate();
  group_.ResetTo(At(0), Offset{2}, now_);
  Replicate();
  EXPECT_FALSE(follower_.HasPendingOffset(At(0)));
  Commit(kFirst);
  EXPECT_EQ(Committed(0), "2");
  EXPECT_EQ(Committed(1), "20");
}

TEST_F(TransactionalGroupTest, DeletingAnOffsetDropsOnlyItsPendingOffsets) {
  ASSERT_TRUE(Add(kFirst, 10).ok());
  ASSERT_TRUE(Add(kFirst, 20, "", 1).ok());
  group_.DeleteOffsets("orders", {At(0)}, now_);
  Commit(kFirst);
  EXPECT_EQ(Committed(0), "none");
  EXPECT_EQ(Committed(1), "20");
}

TEST_F(TransactionalGroupTest, AMarkerWithoutPendingOffsetsStillChangesARow) {
  ASSERT_FALSE(group_.changed());
  Abort(kFirst);
  ASSERT_TRUE(group_.changed());
  EXPECT_THAT(group_.TakeChange(false).removed_pending(), testing::ElementsAre(kFirst.value()));
  EXPECT_FALSE(group_.changed());
}

TEST_F(TransactionalGroupTest, ChangesAndSnapshotsRestorePendingOffsets) {
  ASSERT_TRUE(Add(kFirst, 10).ok());
  ASSERT_TRUE(Add(kSecond, 20, "twenty", 1).ok());
  Replicate();
  Abort(kFirst);
  Replicate();
  EXPECT_FALSE(follower_.changed());
  Group restored("billing", Random(4));
  ASSERT_TRUE(restored.Apply(group_.TakeChange(true)).ok());
  for (Group* group : {&follower_, &restored}) {
    EXPECT_FALSE(group->IsTransactionOpen(kFirst));
    group->ApplyMarker({.id = kSecond, .outcome = TransactionOutcome::kCommitted}, now_);
    EXPECT_EQ(group->partitions().at(At(1)).next, Offset{20});
    EXPECT_EQ(group->partitions().at(At(1)).metadata, "twenty");
  }
}

TEST_F(TransactionalGroupTest, AGroupWithAnOpenTransactionDoesNotExpire) {
  ASSERT_TRUE(Add(kFirst, 10).ok());
  const int64_t much_later = now_.wall_ms + 2 * limits::kOffsetRetentionMillis;
  EXPECT_FALSE(group_.IsExpired(much_later));
  Abort(kFirst);
  EXPECT_TRUE(group_.IsExpired(much_later));
}

TEST_F(TransactionalGroupTest, PendingOffsetsStayWithinTheirLimit) {
  const std::string metadata(limits::kOffsetMetadataBytesMax, 'm');
  uint64_t id = 1;
  while (id < 1000 && Add(TransactionId{id}, UINT64_MAX, metadata).ok()) ++id;
  EXPECT_EQ(Add(TransactionId{id}, 1, metadata).reason(), Reason::kLimitExceeded);
  EXPECT_FALSE(group_.IsTransactionOpen(TransactionId{id}));
  EXPECT_LE(group_.TakeChange(true).ByteSizeLong(), limits::kPendingOffsetsBytesMax);
  EXPECT_TRUE(Add(TransactionId{1}, UINT64_MAX, metadata).ok()) << "a retry needs no more space";
}

TEST_F(TransactionalGroupTest, PendingMetadataCountsAgainstTheLimitOfCommittedMetadata) {
  const std::string metadata(limits::kOffsetMetadataBytesMax, 'm');
  constexpr uint32_t kFitting = limits::kGroupOffsetMetadataBytesMax / limits::kOffsetMetadataBytesMax;
  for (uint32_t i = 0; i < kFitting; ++i) ASSERT_TRUE(Add(kFirst, 1, metadata, i).ok());
  EXPECT_EQ(group_.CheckCommitLimits({{At(kFitting), {.next = Offset{1}, .metadata = "m"}}}).reason(), Reason::kLimitExceeded);
  Abort(kFirst);
  EXPECT_TRUE(Add(kSecond, 1, metadata, kFitting).ok());
}

}  // namespace
}  // namespace flotilla::groups
