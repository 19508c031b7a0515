// The routes of the schema registry, whose errors have Confluent's form. Event loop thread only.
#pragma once

#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

// The references outlive the task.
Task<client::Error> ServeRegistry(const Services& services, Context& context);
Response RegistryErrorResponse(const client::Error& error);

}  // namespace flotilla::gateway::web
