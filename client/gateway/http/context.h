// What a route gets. A route is a coroutine that takes a Context and returns an error. If it returns one before it has used `writer`,
// the router sends that error. Event loop thread only.
#pragma once

#include "client/gateway/cluster/backend.h"
#include "client/gateway/http/message.h"
#include "client/gateway/http/settings.h"
#include "client/gateway/net/memory_budget.h"
#include "client/gateway/schemas/schema_service.h"

namespace flotilla::gateway::web {

// Shared by all requests. The references outlive them.
struct Services {
  EventLoop& loop;
  const Settings& settings;
  Backend& backend;
  SchemaService& schemas;
  // A route reserves what it buffers before it reads from the nodes.
  MemoryBudget& response_memory;
};

// One request that has passed the Host, Origin and credential checks. The references outlive the route's task.
struct Context {
  const Request& request;
  // Without the base path.
  const Target& target;
  // `caller.stop` is requested when the client disconnects or the server stops.
  Caller& caller;
  // Adds the CORS and security headers.
  ResponseWriter& writer;
};

}  // namespace flotilla::gateway::web
