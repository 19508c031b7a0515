// What the handlers share that call a coordinator. Event loop thread only.
#pragma once

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/groups/group_limits.h"

namespace flotilla::gateway::kafka {

// ToKafkaError, and a log line if the nodes rejected an argument. These responses have no error message that could name the limit.
inline wire::ErrorCode ToGroupError(Context& context, const client::Error& error, ErrorScope scope) {
  if (error.code() == client::ErrorCode::kInvalidArgument) context.LogUnsupported(Escaped(error.message()));
  return ToKafkaError(error, scope);
}

}  // namespace flotilla::gateway::kafka
