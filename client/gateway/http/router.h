// Checks a request's Host, Origin and credentials, and runs its route. It uses no socket, so tests and the fuzzer call it directly.
// Event loop thread only.
#pragma once

#include <memory>
#include <stop_token>

#include "client/gateway/http/authenticator.h"
#include "client/gateway/http/context.h"
#include "deploy/service/metrics.h"

namespace flotilla::gateway::web {

class Router {
 public:
  // `authenticator` outlives the router.
  Router(const Services& services, Authenticator& authenticator);
  ~Router();

  // Always responds, unless `stop` is requested. The references outlive the task.
  Task<void> Handle(const Request& request, ResponseWriter& writer, std::stop_token stop);
  // Checks the Host, Origin and credentials of a request whose large body has not been read yet. `head` outlives the task.
  Task<client::Error> Admit(const Request& head, std::stop_token stop);
  // Responds with `error` to a request that cannot be handled, and may be incomplete. The references outlive the task.
  Task<void> Refuse(const Request& request, ResponseWriter& writer, client::Error error);
  // As RecordRoutes::Drain.
  Task<void> Drain();
  void Collect(http::MetricWriter& writer) const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace flotilla::gateway::web
