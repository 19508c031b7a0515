// Serves /metrics, /healthz and /readyz over HTTP, one request per connection.
#pragma once

#include <stop_token>
#include <string>

#include "client/gateway/net/listener.h"
#include "deploy/service/pages.h"

namespace flotilla::gateway {

// The whole HTTP response to any bytes.
std::string HttpResponseTo(const std::string& request, const http::Pages& pages, int64_t now_ms);

class StatusServer final : public Protocol {
 public:
  // `pages` outlives the server. Its sources are called on the event loop thread.
  StatusServer(EventLoop& loop, const http::Pages& pages) : loop_(loop), pages_(pages) {}

  Task<void> Serve(Socket& socket, std::stop_token stop) override;

 private:
  EventLoop& loop_;
  const http::Pages& pages_;
};

}  // namespace flotilla::gateway
