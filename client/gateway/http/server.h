// HTTP/1.1 for a Listener, with the API and the console. Event loop thread only.
//
//   ClusterBackend backend(loop, cluster, metadata);
//   web::Server server(loop, settings, backend, schemas, authenticator);
//   co_await listener.Run(server, stop);
//   co_await server.Drain();
#pragma once

#include <memory>
#include <stop_token>
#include <string>

#include "client/gateway/cluster/backend.h"
#include "client/gateway/http/authenticator.h"
#include "client/gateway/http/settings.h"
#include "client/gateway/net/listener.h"
#include "client/gateway/schemas/schema_service.h"
#include "deploy/service/metrics.h"

namespace flotilla::gateway::web {

// For ListenerOptions::rejection: a whole response with status 503.
std::string ConnectionLimitResponse(size_t connections_max);

class Server final : public Protocol {
 public:
  // The references outlive the server.
  Server(EventLoop& loop, const Settings& settings, Backend& backend, SchemaService& schemas, Authenticator& authenticator);
  ~Server() override;

  Task<void> Serve(Socket& socket, std::stop_token stop) override;
  // As RecordRoutes::Drain.
  Task<void> Drain();
  void Collect(http::MetricWriter& writer) const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace flotilla::gateway::web
