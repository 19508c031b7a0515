// One HTTP connection: reads its requests within the limits, and passes them to the router one at a time. Event loop thread only.
#pragma once

#include <stop_token>

#include "client/gateway/http/router.h"
#include "client/gateway/net/socket.h"

namespace flotilla::gateway::web {

// Shared by all connections. The references outlive them.
struct ConnectionServices {
  EventLoop& loop;
  const Settings& settings;
  Router& router;
  MemoryBudget& request_memory;
  const MemoryBudget& response_memory;
};

// The capacity of ConnectionServices::request_memory: http.request_memory, less what is set aside for the one request being parsed.
size_t SharedRequestMemory(const Settings& settings);

// After `stop` an event stream ends at once, and any other request in flight gets a few seconds to finish.
// The references outlive the task.
Task<void> ServeConnection(const ConnectionServices& services, Socket& socket, std::stop_token stop);

}  // namespace flotilla::gateway::web
