// The Kafka protocol for a Listener: one Session per connection. Event loop thread only.
#pragma once

#include <stop_token>
#include <utility>

#include "client/gateway/kafka/dispatch_table.h"
#include "client/gateway/kafka/request_metrics.h"
#include "client/gateway/net/listener.h"

namespace flotilla::gateway::kafka {

class Server final : public Protocol {
 public:
  Server(const Services& services, DispatchTable table) : state_(services), table_(std::move(table)) {}

  Task<void> Serve(Socket& socket, std::stop_token stop) override;
  void Collect(http::MetricWriter& writer) const;

 private:
  ListenerState state_;
  const DispatchTable table_;
  RequestMetrics metrics_;
};

}  // namespace flotilla::gateway::kafka
