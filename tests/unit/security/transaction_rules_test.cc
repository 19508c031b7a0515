// The permissions of TransactionService.
#include "flotilla/v1/transaction.pb.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class TransactionRulesTest : public SecurityScene {
 protected:
  TransactionRulesTest() { SetMode(v1::AUTH_MODE_ON); }

  std::string CallAsAnn(std::string_view method, const google::protobuf::MessageLite& request) {
    const std::unique_ptr<CallContext> call = gate_.Begin(Ann(method));
    const Status admitted = call->Admit();
    return ReasonOf(admitted.ok() ? call->Authorize(request.SerializeAsString()) : admitted);
  }
};

TEST_F(TransactionRulesTest, ACommitNeedsEveryTopicAndItsTransactionalId) {
  v1::CommitRequest request;
  request.add_writes()->mutable_topic()->set_name("a");
  request.add_writes()->mutable_topic()->set_name("b");
  Allow("ann", Action::kWrite, Kind::kTopic, "a");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "PERMISSION_DENIED");
  Allow("ann", Action::kWrite, Kind::kTopic, "b");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "OK");
  request.set_transactional_id("atomic-1");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "PERMISSION_DENIED");
  Allow("ann", Action::kWrite, Kind::kTransactionalId, "atomic-*");
  EXPECT_EQ(CallAsAnn("TransactionService/Commit", request), "OK");
}

TEST_F(TransactionRulesTest, AnAbortByTransactionIdAloneNeedsTheCluster) {
  Allow("ann", Action::kAlter, Kind::kTransactionalId, "*");
  v1::AbortTransactionRequest request;
  request.set_transaction_id(7);
  EXPECT_EQ(CallAsAnn("TransactionService/AbortTransaction", request), "PERMISSION_DENIED");
  request.set_transactional_id("job");
  EXPECT_EQ(CallAsAnn("TransactionService/AbortTransaction", request), "OK");
}

TEST_F(TransactionRulesTest, AGrantOnATransactionalIdNeedsFeatureLevel6) {
  metadata::Image older = image();
  older.cluster->feature_level = 5;
  const metadata::ChangeAccess grant = ChangeOf(Grants("ann", Action::kWrite, Kind::kTransactionalId, "job"));
  EXPECT_EQ(ReasonOf(DecideAccessChange(grant, older, scene_.Draw())), "UNSUPPORTED");
}

}  // namespace
}  // namespace flotilla::security
