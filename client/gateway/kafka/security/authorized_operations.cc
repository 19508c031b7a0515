#include "client/gateway/kafka/security/authorized_operations.h"

#include <algorithm>
#include <span>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/security/acl_mapping.h"

namespace flotilla::gateway::kafka {
namespace {

std::vector<int8_t> OperationsOn(v1::ResourceKind kind) {
  namespace op = acl_operation;
  if (kind == v1::RESOURCE_KIND_GROUP) return {op::kRead, op::kDelete, op::kDescribe, op::kDescribeConfigs, op::kAlterConfigs};
  if (kind == v1::RESOURCE_KIND_TOPIC) {
    return {op::kRead, op::kWrite, op::kCreate, op::kDelete, op::kAlter, op::kDescribe, op::kDescribeConfigs, op::kAlterConfigs};
  }
  return {op::kCreate, op::kAlter, op::kDescribe, op::kClusterAction, op::kDescribeConfigs, op::kAlterConfigs, op::kIdempotentWrite};
}

}  // namespace

Task<void> FillAuthorizedOperations(Context& context, v1::ResourceKind kind, std::vector<AuthorizationQuery> queries) {
  const std::vector<int8_t> operations = OperationsOn(kind);
  for (std::span<const AuthorizationQuery> rest(queries); !rest.empty();) {
    const std::span<const AuthorizationQuery> part = rest.first(std::min(rest.size(), kCallItemsMax / operations.size()));
    rest = rest.subspan(part.size());
    v1::CheckAccessRequest call;
    for (const AuthorizationQuery& query : part) {
      for (const int8_t operation : operations) {
        v1::Grant& wanted = *call.add_batch();
        wanted.set_kafka(true);
        wanted.set_action(ActionOf(operation));
        wanted.set_kind(kind);
        wanted.set_name(query.name);
      }
    }
    v1::CheckAccessResponse result;
    const client::Error error = co_await context.Call(call, result);
    if (!error.ok() || result.batch_allowed_size() != call.batch_size()) co_return;
    int next = 0;
    for (const AuthorizationQuery& query : part) {
      uint32_t bits = 0;
      for (const int8_t operation : operations) bits |= (result.batch_allowed(next++) ? 1U : 0U) << static_cast<uint8_t>(operation);
      *query.operations = static_cast<int32_t>(bits);
    }
  }
}

Task<int32_t> ClusterOperations(Context& context) {
  int32_t operations = INT32_MIN;
  const std::vector<AuthorizationQuery> cluster = {{.name = "", .operations = &operations}};
  co_await FillAuthorizedOperations(context, v1::RESOURCE_KIND_CLUSTER, cluster);
  co_return operations;
}

}  // namespace flotilla::gateway::kafka
