// A request is authorized for the topic that it resolves to, however it names that topic.
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class ResolutionTest : public SecurityScene {
 protected:
  ResolutionTest() { SetMode(v1::AUTH_MODE_ON); }

  std::string CreateTopic(const std::string& name) {
    scene_.Create(name);
    return scene_.topic(name).id.ToString();
  }
  Status Undelete(const std::string& name, const std::string& new_name = "") {
    v1::UndeleteTopicRequest request;
    request.mutable_topic()->set_name(name);
    request.set_new_name(new_name);
    return gate_.Begin(Ann("AdminService/UndeleteTopic"))->Authorize(request.SerializeAsString());
  }
  void AllowUndeleting(const std::string& topic) {
    for (const Action action : {Action::kCreate, Action::kRead}) Allow("ann", action, Kind::kTopic, topic);
  }
};

TEST_F(ResolutionTest, AnIdInThePlaceOfANameDoesNotGetPastADenial) {
  const std::string id = CreateTopic("payroll");
  AllowUndeleting("*");
  Deny("ann", Action::kRead, Kind::kTopic, "payroll");
  EXPECT_EQ(ReasonOf(Undelete(id, "mine")), "PERMISSION_DENIED") << "its deletion may be in flight";
  scene_.Shelve("payroll");
  EXPECT_EQ(ReasonOf(Undelete(id, "mine")), "PERMISSION_DENIED");
}

TEST_F(ResolutionTest, GrantsOnTheNameAreEnoughToUndeleteById) {
  const std::string id = CreateTopic("orders");
  scene_.Shelve("orders");
  AllowUndeleting("orders");
  EXPECT_EQ(ReasonOf(Undelete(id)), "OK");
}

TEST_F(ResolutionTest, ATopicThatIsNamedLikeTheIdOfAnotherNeedsItsOwnGrants) {
  const std::string id = CreateTopic("orders");
  CreateTopic(id);
  scene_.Shelve("orders");
  scene_.Shelve(id);
  AllowUndeleting("orders");
  EXPECT_EQ(ReasonOf(Undelete(id)), "PERMISSION_DENIED");
  AllowUndeleting(id);
  EXPECT_EQ(ReasonOf(Undelete(id)), "OK");
}

TEST_F(ResolutionTest, ADeniedUndeleteRevealsNeitherTheNameNorWhetherTheIdIsKnown) {
  const std::string id = CreateTopic("payroll");
  const std::string known = Undelete(id).ToString();
  EXPECT_THAT(known, ::testing::HasSubstr("PERMISSION_DENIED"));
  scene_.Delete("payroll");
  EXPECT_EQ(Undelete(id).ToString(), known);
}

TEST_F(ResolutionTest, APartitionInTheNamespaceOfDeletedTopicsIsThatOfItsTopic) {
  v1::GetQuorumRequest request;
  request.mutable_partition()->mutable_topic()->set_topic_namespace("deleted");
  request.mutable_partition()->mutable_topic()->set_name(CreateTopic("payroll"));
  scene_.Shelve("payroll");
  const auto answer = [&] { return ReasonOf(gate_.Begin(Ann("ClusterService/GetQuorum"))->Authorize(request.SerializeAsString())); };
  Allow("ann", Action::kDescribe, Kind::kTopic, "*");
  EXPECT_EQ(answer(), "OK");
  Deny("ann", Action::kDescribe, Kind::kTopic, "payroll");
  EXPECT_EQ(answer(), "PERMISSION_DENIED");
}

}  // namespace
}  // namespace flotilla::security
