// POST /flotilla.v1.SERVICE/METHOD: any unary method, as a unary call of the Connect protocol. Event loop thread only.
#pragma once

#include "client/gateway/http/api_methods.h"
#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

// The references outlive the task.
Task<client::Error> HandleUnaryCall(const Services& services, Context& context, const ApiMethod& method);

}  // namespace flotilla::gateway::web
