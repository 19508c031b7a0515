// The mapping between Kafka's ACLs and Flotilla's grants. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "client/gateway/kafka/wire/acl_messages.h"
#include "flotilla/v1/security.pb.h"
#include "storage/base/status.h"

namespace flotilla::gateway::kafka {

// The numbers of Kafka's protocol. kAny and kMatch occur only in filters.
namespace acl_resource {
inline constexpr int8_t kAny = 1, kTopic = 2, kGroup = 3, kCluster = 4, kTransactionalId = 5;
}  // namespace acl_resource
namespace acl_pattern {
inline constexpr int8_t kAny = 1, kMatch = 2, kLiteral = 3, kPrefixed = 4;
}  // namespace acl_pattern
namespace acl_operation {
inline constexpr int8_t kAny = 1, kAll = 2, kRead = 3, kWrite = 4, kCreate = 5, kDelete = 6, kAlter = 7, kDescribe = 8, kClusterAction = 9,
                        kDescribeConfigs = 10, kAlterConfigs = 11, kIdempotentWrite = 12;
}  // namespace acl_operation
namespace acl_permission {
inline constexpr int8_t kAny = 1, kDeny = 2, kAllow = 3;
}  // namespace acl_permission

using Acl = wire::CreateAclsRequestCreation;
using AclFilter = wire::DeleteAclsRequestFilter;

struct SubjectGrant {
  std::string subject;  // "alice", "role:readers" or "*"
  v1::Grant grant;
};

// ACTION_UNSPECIFIED: Flotilla has no such operation.
v1::Action ActionOf(int8_t operation);

// A grant with `kafka` set. INVALID_ARGUMENT: no grant has the ACL's meaning.
Result<SubjectGrant> ToGrant(const Acl& acl);
// Whether one of Flotilla's own grants can stand for the ACL below feature level 9. It may allow describing a little more.
bool HasOwnEquivalent(const v1::Grant& acl);

// INVALID_ARGUMENT: the filter has an unknown pattern type or permission type, or an UNKNOWN value.
Status CheckAclFilter(const AclFilter& filter);
// Returns the grant as an ACL, if Kafka can express it and the filter matches. Flotilla's own grants are shown by their action.
std::optional<Acl> MatchGrant(const AclFilter& filter, const std::string& subject, const v1::Grant& grant);

}  // namespace flotilla::gateway::kafka
