// The Kafka protocol for a Listener: one Session per connection. Event loop thread only.
#pragma once

#include <stop_token>
#include <utility>

#include "client/gateway/kafka/dispatch_table.h"
#include "client/gateway/net/listener.h"

namespace flotilla::gateway::kafka {

class Server final : public Protocol {
 public:
  // `shared` outlives the server.
  Server(const Services& services, SharedState& shared, DispatchTable table) : state_(services, shared), table_(std::move(table)) {}

  Task<void> Serve(Socket& socket, std::stop_token stop) override;

 private:
  ListenerState state_;
  const DispatchTable table_;
};

void CollectMetrics(const SharedState& state, http::MetricWriter& writer);

}  // namespace flotilla::gateway::kafka
