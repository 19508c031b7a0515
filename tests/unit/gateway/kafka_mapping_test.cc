#include <gtest/gtest.h>

#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/ids.h"
#include "flotilla/v1/errors.pb.h"

namespace flotilla::gateway::kafka {
namespace {

v1::Error NodeError(v1::ErrorReason reason) {
  const v1::ErrorTraits& traits = v1::ErrorReason_descriptor()->FindValueByNumber(reason)->options().GetExtension(v1::error_traits);
  v1::Error error;
  error.set_reason(reason);
  error.set_code(traits.code());
  error.set_retry(traits.retry());
  return error;
}

int KafkaNumberOf(const v1::Error& error, ErrorScope scope) { return static_cast<int>(ToKafkaError(client::Error::From(error), scope)); }

TEST(ErrorMappingTest, TransientErrorGetsACodeThatTheClientRetries) {
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_NO_LEADER), ErrorScope::kProduce), 6);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_OUTCOME_UNKNOWN), ErrorScope::kProduce), 7);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_NO_LEADER), ErrorScope::kGroup), 15);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_NO_LEADER), ErrorScope::kClassicGroup), 16);
}

TEST(ErrorMappingTest, AnInternalErrorLeavesTheOutcomeOfAWriteOpen) {
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_INTERNAL), ErrorScope::kProduce), 7);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_INTERNAL), ErrorScope::kTransaction), 16);
}

TEST(ErrorMappingTest, AQuotaDoesNotLookLikeAnElection) {
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_QUOTA_EXCEEDED), ErrorScope::kProduce), 7);
}

TEST(ErrorMappingTest, ScopeSelectsBetweenCodes) {
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_STALE_MEMBER_EPOCH), ErrorScope::kConsumerGroupHeartbeat), 110);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_STALE_MEMBER_EPOCH), ErrorScope::kGroup), 113);
}

TEST(ErrorMappingTest, AWriteIsRetriedIfItsTransactionEndedMeanwhile) {
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_TRANSACTION_ENDED), ErrorScope::kProduce), 19);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_TRANSACTION_ENDED), ErrorScope::kTxnOffsetCommit), 14);
  EXPECT_EQ(KafkaNumberOf(NodeError(v1::ERROR_REASON_TRANSACTION_ENDED), ErrorScope::kTransaction), 48);
}

TEST(ErrorMappingTest, DenialNamesTheKindOfResource) {
  v1::Error denied = NodeError(v1::ERROR_REASON_PERMISSION_DENIED);
  (*denied.mutable_metadata())["resource_kind"] = "topic";
  EXPECT_EQ(KafkaNumberOf(denied, ErrorScope::kGroup), 29);
}

TEST(KafkaIdsTest, ConvertsUuids) {
  constexpr char kId[] = "00112233-4455-6677-8899-aabbccddeeff";
  EXPECT_EQ(FromKafkaUuid(ToKafkaUuid(kId)), kId);
  EXPECT_EQ(ToKafkaClusterId(kId), "ABEiM0RVZneImaq7zN3u_w");
  EXPECT_EQ(ToKafkaUuid("0011"), wire::Uuid{});
}

}  // namespace
}  // namespace flotilla::gateway::kafka
