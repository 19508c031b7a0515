#include "client/gateway/kafka/context.h"

#include <glog/logging.h>

#include <algorithm>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {

Context::Context(ListenerState& listener, ConnectionState& connection, const wire::RequestHeader& header, std::stop_token stop,
                 Reply& reply, std::function<void()> allow_next)
    : listener_(listener),
      connection_(connection),
      header_(header),
      reply_(reply),
      allow_next_(std::move(allow_next)),
      caller_{.user = connection.principal ? connection.principal->user : std::string(kAnonymousUser),
              .credential_id = connection.principal ? connection.principal->credential_id : std::string(),
              .address = config::ToString(connection.peer),
              .stop = std::move(stop),
              .rack = settings().own_rack_only ? gateways().self().rack : std::string()} {}

std::vector<const GatewayInfo*> Context::ReplicasOf(const v1::Topic& topic, const v1::Partition& partition) {
  std::vector<Location> locations;
  for (int i = 0; i < std::max(topic.replication_factor(), 1); ++i) locations.push_back(cluster().nodes().racks().Of(partition, i));
  return gateways().PickReplicas(topic.topic().name(), partition.partition(), locations);
}

wire::ErrorCode Context::AdmitResponseItem(wire::ErrorCode retriable) {
  if (listed_bytes_ >= kListResponseBytesMax) {
    LogUnsupported("a response of more than " + std::to_string(kListResponseBytesMax) + " bytes; ask for fewer groups or topics");
    return wire::ErrorCode::kInvalidRequest;
  }
  if (listed_bytes_ < kUnbudgetedListResponseBytes || free_response_bytes() > 0) return wire::ErrorCode::kNone;
  LogWarning("limits.response_memory is exhausted, so a response omits groups or configs");
  return retriable;
}

void Context::AddResponseBytes(size_t bytes) {
  listed_bytes_ += bytes;
  HoldResponseMemory(listed_bytes_);
}

void Context::LogUnsupported(std::string_view feature) { LogWarning("not supported: " + std::string(feature)); }

void Context::LogWarning(const std::string& event, std::string_view cause) {
  LogClientEvent(listener_, connection_, client_id(), event, cause);
}

void LogClientEvent(ListenerState& listener, const ConnectionState& connection, std::string_view client_id, const std::string& event,
                    std::string_view cause) {
  if (!listener.shared.log_limiter.Allow(connection.peer.host + Escaped(client_id) + event)) return;
  LOG(WARNING) << event << (cause.empty() ? std::string() : " cause=" + Escaped(cause)) << "; client=" << config::ToString(connection.peer)
               << " client_id=" << Escaped(client_id)
               << " software=" << (connection.client_software.empty() ? "unknown" : connection.client_software)
               << " user=" << (connection.principal ? Escaped(connection.principal->user) : std::string(kAnonymousUser));
}

}  // namespace flotilla::gateway::kafka
