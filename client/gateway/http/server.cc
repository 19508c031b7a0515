#include "client/gateway/http/server.h"

#include <utility>

#include "client/gateway/http/connection.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/socket_writer.h"

namespace flotilla::gateway::web {

std::string ConnectionLimitResponse(size_t connections_max) {
  const Response response = ErrorResponse(Overloaded("the gateway has too many connections", "http.max_connections", connections_max));
  return ResponseHead(response) + "Connection: close\r\nContent-Length: " + std::to_string(response.body.size()) + "\r\n\r\n" +
         std::string(response.body.view());
}

struct Server::State {
  State(EventLoop& loop, const Settings& settings, Backend& backend, SchemaService& schemas, Authenticator& authenticator)
      : request_memory(SharedRequestMemory(settings)),
        response_memory(settings.response_memory_bytes),
        services{.loop = loop, .settings = settings, .backend = backend, .schemas = schemas, .response_memory = response_memory},
        router(services, authenticator),
        connections{
            .loop = loop, .settings = settings, .router = router, .request_memory = request_memory, .response_memory = response_memory} {}

  MemoryBudget request_memory;
  MemoryBudget response_memory;
  const Services services;
  Router router;
  const ConnectionServices connections;
};

Server::Server(EventLoop& loop, const Settings& settings, Backend& backend, SchemaService& schemas, Authenticator& authenticator)
    : state_(std::make_unique<State>(loop, settings, backend, schemas, authenticator)) {}

Server::~Server() = default;

Task<void> Server::Serve(Socket& socket, std::stop_token stop) { return ServeConnection(state_->connections, socket, std::move(stop)); }

Task<void> Server::Drain() { return state_->router.Drain(); }

void Server::Collect(http::MetricWriter& writer) const {
  writer.Gauge("flotilla_gateway_http_request_memory_bytes", "The used part of http.request_memory.", {},
               static_cast<double>(state_->request_memory.used_bytes()));
  writer.Gauge("flotilla_gateway_http_response_memory_bytes", "The used part of http.response_memory.", {},
               static_cast<double>(state_->response_memory.used_bytes()));
  state_->router.Collect(writer);
}

}  // namespace flotilla::gateway::web
