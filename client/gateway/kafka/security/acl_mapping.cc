#include "client/gateway/kafka/security/acl_mapping.h"

#include <string_view>

#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr std::string_view kAclWildcard = "*";
constexpr std::string_view kAclClusterName = "kafka-cluster";
constexpr std::string_view kUserPrincipal = "User:";
constexpr std::string_view kRolePrincipal = "Role:";
constexpr std::string_view kRoleSubject = "role:";

struct OperationMapping {
  int8_t operation;
  v1::Action action;
};

constexpr OperationMapping kOperationMappings[] = {
    {acl_operation::kAll, v1::ACTION_ADMIN},
    {acl_operation::kRead, v1::ACTION_READ},
    {acl_operation::kWrite, v1::ACTION_WRITE},
    {acl_operation::kCreate, v1::ACTION_CREATE},
    {acl_operation::kDelete, v1::ACTION_DELETE},
    {acl_operation::kAlter, v1::ACTION_ALTER},
    {acl_operation::kDescribe, v1::ACTION_DESCRIBE},
    {acl_operation::kDescribeConfigs, v1::ACTION_DESCRIBE_CONFIGS},
    {acl_operation::kAlterConfigs, v1::ACTION_ALTER_CONFIGS},
    {acl_operation::kIdempotentWrite, v1::ACTION_IDEMPOTENT_WRITE},
    {acl_operation::kClusterAction, v1::ACTION_CLUSTER_ACTION},
};

struct ResourceMapping {
  int8_t resource_type;
  v1::ResourceKind kind;
};

constexpr ResourceMapping kResourceMappings[] = {
    {acl_resource::kTopic, v1::RESOURCE_KIND_TOPIC},
    {acl_resource::kGroup, v1::RESOURCE_KIND_GROUP},
    {acl_resource::kCluster, v1::RESOURCE_KIND_CLUSTER},
    {acl_resource::kTransactionalId, v1::RESOURCE_KIND_TRANSACTIONAL_ID},
};

Status UnmappedAcl(const std::string& problem) { return Status(Reason::kInvalidArgument, problem); }

std::optional<int8_t> OperationOf(v1::Action action) {
  for (const OperationMapping& row : kOperationMappings) {
    if (row.action == action) return row.operation;
  }
  return std::nullopt;
}

std::optional<v1::ResourceKind> ResourceKindOf(int8_t resource_type) {
  for (const ResourceMapping& row : kResourceMappings) {
    if (row.resource_type == resource_type) return row.kind;
  }
  return std::nullopt;
}

std::optional<int8_t> ResourceTypeOf(v1::ResourceKind kind) {
  for (const ResourceMapping& row : kResourceMappings) {
    if (row.kind == kind) return row.resource_type;
  }
  return std::nullopt;
}

std::optional<std::string> SubjectOf(std::string_view principal) {
  if (principal.starts_with(kRolePrincipal)) return std::string(kRoleSubject).append(principal.substr(kRolePrincipal.size()));
  if (!principal.starts_with(kUserPrincipal)) return std::nullopt;
  principal.remove_prefix(kUserPrincipal.size());
  if (principal.empty() || principal.starts_with(kRoleSubject)) return std::nullopt;
  return std::string(principal);
}

std::string PrincipalOf(std::string_view subject) {
  if (subject.starts_with(kRoleSubject)) return std::string(kRolePrincipal).append(subject.substr(kRoleSubject.size()));
  return std::string(kUserPrincipal).append(subject);
}

Status SetClusterResource(const Acl& acl, v1::Grant* grant) {
  if (acl.resource_pattern_type != acl_pattern::kLiteral || acl.resource_name != kAclClusterName) {
    return UnmappedAcl("the cluster resource must be the literal name kafka-cluster");
  }
  grant->set_kind(v1::RESOURCE_KIND_CLUSTER);
  return {};
}

Status SetGrantResource(const Acl& acl, v1::Grant* grant) {
  if (acl.resource_type == acl_resource::kCluster) return SetClusterResource(acl, grant);
  const std::optional<v1::ResourceKind> kind = ResourceKindOf(acl.resource_type);
  if (!kind.has_value()) return UnmappedAcl("only ACLs on topics, groups, transactional ids and the cluster are supported");
  const bool prefixed = acl.resource_pattern_type == acl_pattern::kPrefixed;
  if (!prefixed && acl.resource_pattern_type != acl_pattern::kLiteral) return UnmappedAcl("the pattern type must be LITERAL or PREFIXED");
  if (acl.resource_name.empty()) return UnmappedAcl("the resource name is empty; use the literal name * for all resources");
  const bool wildcard = !prefixed && acl.resource_name == kAclWildcard;
  grant->set_kind(*kind);
  grant->set_name(wildcard ? "" : acl.resource_name);
  grant->set_prefix(prefixed || wildcard);
  return {};
}

std::optional<Acl> ToAcl(const std::string& subject, const v1::Grant& grant) {
  const std::optional<int8_t> operation = OperationOf(grant.action());
  const std::optional<int8_t> resource_type = ResourceTypeOf(grant.kind());
  // A grant on the one group whose name is "*" would read as a grant on all groups.
  if (!operation.has_value() || !resource_type.has_value() || (!grant.prefix() && grant.name() == kAclWildcard)) return std::nullopt;
  const bool wildcard = grant.prefix() && grant.name().empty();
  Acl acl{.resource_type = *resource_type,
          .resource_name = wildcard ? std::string(kAclWildcard) : grant.name(),
          .resource_pattern_type = grant.prefix() && !wildcard ? acl_pattern::kPrefixed : acl_pattern::kLiteral,
          .principal = PrincipalOf(subject),
          .host = std::string(kAclWildcard),
          .operation = *operation,
          .permission_type = grant.deny() ? acl_permission::kDeny : acl_permission::kAllow};
  if (grant.kind() == v1::RESOURCE_KIND_CLUSTER) acl.resource_name = kAclClusterName;
  return acl;
}

// The pattern type MATCH selects every ACL that applies to the named resource.
bool MatchesAclResource(const AclFilter& filter, const Acl& acl) {
  if (filter.resource_type_filter != acl_resource::kAny && filter.resource_type_filter != acl.resource_type) return false;
  const std::optional<std::string>& name = filter.resource_name_filter;
  if (filter.pattern_type_filter != acl_pattern::kMatch) {
    const bool same_pattern = filter.pattern_type_filter == acl_pattern::kAny || filter.pattern_type_filter == acl.resource_pattern_type;
    return same_pattern && (!name.has_value() || *name == acl.resource_name);
  }
  if (!name.has_value()) return true;
  if (acl.resource_pattern_type == acl_pattern::kPrefixed) return name->starts_with(acl.resource_name);
  return *name == acl.resource_name || acl.resource_name == kAclWildcard;
}

}  // namespace

v1::Action ActionOf(int8_t operation) {
  for (const OperationMapping& row : kOperationMappings) {
    if (row.operation == operation) return row.action;
  }
  return v1::ACTION_UNSPECIFIED;
}

Result<SubjectGrant> ToGrant(const Acl& acl) {
  if (!IsUtf8(acl.principal) || !IsUtf8(acl.resource_name)) return UnmappedAcl("names must be UTF-8");
  const std::optional<std::string> subject = SubjectOf(acl.principal);
  if (!subject.has_value()) return UnmappedAcl("the principal must be User:NAME, User:* or Role:NAME");
  if (acl.host != kAclWildcard) return UnmappedAcl("ACLs for a single host are not supported; use the host *");
  const v1::Action action = ActionOf(acl.operation);
  if (action == v1::ACTION_UNSPECIFIED) return UnmappedAcl("the operation is not supported");
  if (acl.permission_type != acl_permission::kAllow && acl.permission_type != acl_permission::kDeny) {
    return UnmappedAcl("the permission type must be ALLOW or DENY");
  }
  SubjectGrant mapped{.subject = *subject, .grant = {}};
  mapped.grant.set_kafka(true);
  mapped.grant.set_action(action);
  mapped.grant.set_deny(acl.permission_type == acl_permission::kDeny);
  FLOTILLA_RETURN_IF_ERROR(SetGrantResource(acl, &mapped.grant));
  return mapped;
}

bool HasOwnEquivalent(const v1::Grant& acl) { return acl.kind() != v1::RESOURCE_KIND_CLUSTER && acl.action() <= v1::ACTION_ADMIN; }

Status CheckAclFilter(const AclFilter& filter) {
  const bool known = filter.resource_type_filter >= acl_resource::kAny && filter.operation >= acl_operation::kAny &&
                     filter.pattern_type_filter >= acl_pattern::kAny && filter.pattern_type_filter <= acl_pattern::kPrefixed &&
                     filter.permission_type >= acl_permission::kAny && filter.permission_type <= acl_permission::kAllow;
  return known ? Status() : UnmappedAcl("the ACL filter has an unknown resource type, pattern type, operation or permission type");
}

std::optional<Acl> MatchGrant(const AclFilter& filter, const std::string& subject, const v1::Grant& grant) {
  std::optional<Acl> acl = ToAcl(subject, grant);
  if (!acl.has_value() || !MatchesAclResource(filter, *acl)) return std::nullopt;
  if (filter.principal_filter.value_or(acl->principal) != acl->principal) return std::nullopt;
  if (filter.host_filter.value_or(acl->host) != acl->host) return std::nullopt;
  if (filter.permission_type != acl_permission::kAny && filter.permission_type != acl->permission_type) return std::nullopt;
  if (filter.operation != acl_operation::kAny && filter.operation != acl->operation) return std::nullopt;
  return acl;
}

}  // namespace flotilla::gateway::kafka
