// The operations that a client may perform on resources (KIP-430), as the nodes judge them. Event loop thread only.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/gateway/kafka/context.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::gateway::kafka {

// Where to write the bit field of one resource.
struct AuthorizationQuery {
  std::string name;  // empty for the cluster
  int32_t* operations = nullptr;
};

// `kind` is a topic, a group or the cluster. If the nodes cannot tell, as below feature level 9, the fields stay unchanged. `context` and
// the fields outlive the task.
Task<void> FillAuthorizedOperations(Context& context, v1::ResourceKind kind, std::vector<AuthorizationQuery> queries);

// The bit field of the cluster. INT32_MIN: the nodes cannot tell.
Task<int32_t> ClusterOperations(Context& context);
// False only if the nodes have told that the operation is not allowed.
inline bool MayInclude(int32_t operations, int8_t operation) {
  return operations == INT32_MIN || (static_cast<uint32_t>(operations) >> static_cast<uint8_t>(operation) & 1U) != 0;
}

// FillAuthorizedOperations for the groups of a response that have no error.
template <typename Group>
Task<void> FillAuthorizedGroupOperations(Context& context, std::vector<Group>& groups) {
  std::vector<AuthorizationQuery> queries;
  for (Group& group : groups) {
    if (group.error_code == wire::ErrorCode::kNone) queries.push_back({.name = group.group_id, .operations = &group.authorized_operations});
  }
  return FillAuthorizedOperations(context, v1::RESOURCE_KIND_GROUP, queries);
}

}  // namespace flotilla::gateway::kafka
