#include "client/gateway/kafka/server.h"

#include <string>

#include "client/gateway/kafka/session.h"

namespace flotilla::gateway::kafka {

Task<void> Server::Serve(Socket& socket, std::stop_token stop) {
  Session session(state_, table_, socket);
  co_await session.Run(stop);
}

void CollectMetrics(const SharedState& state, http::MetricWriter& writer) {
  for (const auto& [api, latency] : state.metrics.latencies) {
    const http::LatencySnapshot snapshot = latency.Snapshot();
    if (snapshot.count() == 0) continue;
    writer.Histogram("flotilla_gateway_kafka_request_seconds", "From reading a request to writing its response.",
                     {{.name = "api", .value = std::string(api)}}, snapshot.Export());
  }
  writer.Counter("flotilla_gateway_kafka_received_bytes_total", "Bytes of requests.", {},
                 static_cast<double>(state.metrics.received_bytes));
  writer.Counter("flotilla_gateway_kafka_sent_bytes_total", "Bytes of responses.", {}, static_cast<double>(state.metrics.sent_bytes));
  writer.Counter("flotilla_gateway_kafka_connection_errors_total", "Connections that the gateway closed because of an error.", {},
                 static_cast<double>(state.metrics.closed_on_error));
  writer.Counter("flotilla_gateway_kafka_read_ahead_bytes_total", "Bytes of records that were read before a Fetch request asked for them.",
                 {}, static_cast<double>(state.read_ahead.read_bytes));
  writer.Counter("flotilla_gateway_kafka_read_ahead_used_bytes_total", "Bytes of read-ahead that Fetch responses returned.", {},
                 static_cast<double>(state.read_ahead.used_bytes));
  writer.Gauge("flotilla_gateway_kafka_request_memory_bytes", "The used part of limits.request_memory.", {},
               static_cast<double>(state.request_memory.used_bytes()));
  writer.Gauge("flotilla_gateway_kafka_response_memory_bytes", "The used part of limits.response_memory.", {},
               static_cast<double>(state.response_memory.used_bytes()));
}

}  // namespace flotilla::gateway::kafka
