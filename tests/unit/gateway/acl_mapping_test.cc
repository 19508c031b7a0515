#include "client/gateway/kafka/security/acl_mapping.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

namespace flotilla::gateway::kafka {
namespace {

class AclMappingTest : public testing::Test {
 protected:
  static Acl AnnReads(const std::string& name, int8_t pattern = acl_pattern::kLiteral, int8_t resource = acl_resource::kTopic) {
    return {.resource_type = resource,
            .resource_name = name,
            .resource_pattern_type = pattern,
            .principal = "User:ann",
            .host = "*",
            .operation = acl_operation::kRead,
            .permission_type = acl_permission::kAllow};
  }
  static AclFilter Filter(int8_t pattern = acl_pattern::kAny, const std::optional<std::string>& name = std::nullopt) {
    return {.resource_type_filter = acl_resource::kAny,
            .resource_name_filter = name,
            .pattern_type_filter = pattern,
            .principal_filter = std::nullopt,
            .host_filter = std::nullopt,
            .operation = acl_operation::kAny,
            .permission_type = acl_permission::kAny};
  }
  template <typename Message, typename Field, typename Value>
  static Message With(Message message, Field Message::* field, Value value) {
    message.*field = value;
    return message;
  }
  static std::string GrantText(const Acl& acl) {
    const Result<SubjectGrant> mapped = ToGrant(acl);
    if (!mapped.ok()) return "unmapped";
    const v1::Grant& grant = mapped->grant;
    return mapped->subject + (grant.deny() ? " deny " : " ") + v1::Action_Name(grant.action()) + " " + v1::ResourceKind_Name(grant.kind()) +
           ":" + grant.name() + (grant.prefix() ? "*" : "");
  }
  static std::optional<Acl> Match(const AclFilter& filter, const Acl& acl) {
    const Result<SubjectGrant> mapped = ToGrant(acl);
    return MatchGrant(filter, mapped->subject, mapped->grant);
  }

  const Acl orders_ = AnnReads("orders");
  const Acl cluster_ = AnnReads("kafka-cluster", acl_pattern::kLiteral, acl_resource::kCluster);
};

TEST_F(AclMappingTest, AclsBecomeGrantsAndComeBackUnchanged) {
  const std::pair<Acl, const char*> cases[] = {
      {orders_, "ann ACTION_READ RESOURCE_KIND_TOPIC:orders"},
      {AnnReads("*"), "ann ACTION_READ RESOURCE_KIND_TOPIC:*"},
      {AnnReads("shop.", acl_pattern::kPrefixed, acl_resource::kGroup), "ann ACTION_READ RESOURCE_KIND_GROUP:shop.*"},
      {AnnReads("billing", acl_pattern::kLiteral, acl_resource::kTransactionalId),
       "ann ACTION_READ RESOURCE_KIND_TRANSACTIONAL_ID:billing"},
      {With(cluster_, &Acl::operation, acl_operation::kAll), "ann ACTION_ADMIN RESOURCE_KIND_CLUSTER:"},
      {With(cluster_, &Acl::operation, acl_operation::kIdempotentWrite), "ann ACTION_IDEMPOTENT_WRITE RESOURCE_KIND_CLUSTER:"},
      {With(orders_, &Acl::principal, "User:*"), "* ACTION_READ RESOURCE_KIND_TOPIC:orders"},
      {With(orders_, &Acl::principal, "Role:readers"), "role:readers ACTION_READ RESOURCE_KIND_TOPIC:orders"},
      {With(orders_, &Acl::permission_type, acl_permission::kDeny), "ann deny ACTION_READ RESOURCE_KIND_TOPIC:orders"},
  };
  for (const auto& [acl, expected] : cases) {
    ASSERT_EQ(GrantText(acl), expected);
    const Acl listed = Match(Filter(), acl).value_or(Acl());
    EXPECT_EQ(GrantText(listed), expected);
    EXPECT_EQ(listed.resource_name, acl.resource_name);
  }
}

TEST_F(AclMappingTest, AnAclThatWouldChangeItsMeaningIsRejected) {
  for (const Acl& acl : {With(orders_, &Acl::host, "10.0.0.7"), With(orders_, &Acl::principal, "Group:ops"),
                         With(orders_, &Acl::principal, "User:role:readers"), With(orders_, &Acl::permission_type, acl_permission::kAny),
                         With(orders_, &Acl::operation, acl_operation::kAny), With(orders_, &Acl::resource_type, acl_resource::kAny),
                         AnnReads("", acl_pattern::kPrefixed), AnnReads("orders", acl_pattern::kMatch), AnnReads("\xff")}) {
    EXPECT_EQ(GrantText(acl), "unmapped");
  }
}

TEST_F(AclMappingTest, OnlyMatchSelectsWildcardsAndPrefixesByTheResourcesName) {
  const Acl prefixed = AnnReads("ord", acl_pattern::kPrefixed);
  for (const Acl& acl : {orders_, AnnReads("*"), prefixed}) {
    EXPECT_TRUE(Match(Filter(acl_pattern::kMatch, "orders"), acl));
    EXPECT_EQ(Match(Filter(acl_pattern::kAny, "orders"), acl).has_value(), acl.resource_name == "orders");
    EXPECT_EQ(Match(Filter(acl_pattern::kMatch, "payroll"), acl).has_value(), acl.resource_name == "*");
    EXPECT_EQ(Match(Filter(acl_pattern::kPrefixed), acl).has_value(), acl.resource_name == "ord");
  }
}

TEST_F(AclMappingTest, EachFieldOfAFilterNarrowsIt) {
  EXPECT_TRUE(Match(With(Filter(), &AclFilter::principal_filter, "User:ann"), orders_));
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::principal_filter, "User:*"), orders_));
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::host_filter, "10.0.0.7"), orders_));
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::resource_type_filter, acl_resource::kGroup), orders_));
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::operation, acl_operation::kAll), orders_));
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::permission_type, acl_permission::kDeny), orders_));
  EXPECT_TRUE(CheckAclFilter(Filter()).ok());
  EXPECT_FALSE(CheckAclFilter(Filter(0)).ok());
}

TEST_F(AclMappingTest, AConfigsAclIsFoundOnlyByItsOwnFilter) {
  const Acl acl = With(orders_, &Acl::operation, acl_operation::kAlterConfigs);
  EXPECT_FALSE(Match(With(Filter(), &AclFilter::operation, acl_operation::kAlter), acl));
  EXPECT_EQ(Match(With(Filter(), &AclFilter::operation, acl.operation), acl).value_or(Acl()).operation, acl.operation);
}

TEST_F(AclMappingTest, NoFilterMatchesGrantsOnUsersAndPaths) {
  v1::Grant grant;
  grant.set_action(v1::ACTION_ADMIN);
  grant.set_prefix(true);
  for (const v1::ResourceKind kind : {v1::RESOURCE_KIND_USER, v1::RESOURCE_KIND_PATH}) {
    grant.set_kind(kind);
    EXPECT_FALSE(MatchGrant(Filter(), "gateway", grant));
  }
}

}  // namespace
}  // namespace flotilla::gateway::kafka
