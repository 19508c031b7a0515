// What a handler gets besides its request. Event loop thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/cluster/cluster.h"
#include "client/gateway/cluster/live_gateways.h"
#include "client/gateway/cluster/metadata_cache.h"
#include "client/gateway/cluster/produce_streams.h"
#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/records/fetch_long_polls.h"
#include "client/gateway/kafka/records/fetch_read_ahead.h"
#include "client/gateway/kafka/records/oldest_batches.h"
#include "client/gateway/kafka/request_metrics.h"
#include "client/gateway/kafka/security/sasl_state.h"
#include "client/gateway/kafka/settings.h"
#include "client/gateway/kafka/share/share_members.h"
#include "client/gateway/kafka/transactions/delayed_request_filter.h"
#include "client/gateway/kafka/wire/codec.h"
#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/limits.h"
#include "client/gateway/net/logging.h"
#include "client/gateway/net/memory_budget.h"
#include "client/gateway/net/workers.h"

namespace flotilla::gateway {
class SchemaService;
}

namespace flotilla::gateway::kafka {

// The parts of one event loop that outlive its connections.
struct Services {
  EventLoop& loop;
  const Settings& settings;
  Cluster& cluster;
  MetadataCache& metadata;
  const LiveGateways& gateways;
  SchemaService& schemas;
};

// Shared by the connections of all event loops. Any thread.
struct SharedState {
  // `clock` outlives the state.
  SharedState(const Settings& settings, const Clock& clock)
      : request_memory(settings.request_memory_bytes),
        decompression_memory(wire::kRequestDecompressedBytesMax + settings.request_memory_bytes / 2),
        response_memory(settings.response_memory_bytes),
        log_limiter(clock) {}

  MemoryBudget request_memory;
  // For what Produce requests grow by when they are decompressed. They wait for it while they hold request memory, so it is a budget of
  // its own. It holds the worst case of one request, and the actual growth of those in flight.
  MemoryBudget decompression_memory;
  MemoryBudget response_memory;
  LogLimiter log_limiter;
  ReadAheadCounters read_ahead;
  RequestMetrics metrics;
  ShareMembers share_members;
  ShareSessions share_sessions;
};

// Shared by the connections of one event loop.
struct ListenerState {
  // `state` outlives this.
  ListenerState(const Services& parts, SharedState& state) : services(parts), shared(state), workers(parts.loop, kWorkersPerLoop) {}

  const Services services;
  SharedState& shared;
  Workers workers;
};

struct Principal {
  std::string user;
  std::string credential_id;
};

// Shared by the requests of one connection.
struct ConnectionState {
  // It sends no name, and is the only current client whose ApiVersions request has this version.
  bool is_kafkajs() const { return api_versions_version == 2; }

  config::Address peer;
  // Set by a client certificate or a SASL handler. It applies from the next request on.
  std::optional<Principal> principal;
  SaslState sasl;
  // The name and version from ApiVersions, escaped for the log.
  std::string client_software;
  int16_t api_versions_version = -1;
  ProduceStreams produce_streams;
  OldestBatches oldest_batches;
  // Requested when no further request is read, as when the client has closed the connection.
  std::stop_token closing;
  // All bytes that have arrived are read, so a close would have been noticed.
  bool awaits_request = false;
  DelayedRequestFilter delayed_requests;
  // How many partitions of the last Fetch response had more records to read. Nothing: there was no Fetch yet.
  std::optional<size_t> lagging_partitions;
  // The group whose assignments were too large, until the next JoinGroup for that group.
  std::string oversized_group;
  ReadAhead read_ahead;
  LongPolls long_polls;
  std::shared_ptr<ShareSession> share_session = {};  // the one that it has opened, or null
};

// What the session does when a request's handler has ended.
struct Reply {
  // Empty: no response.
  wire::Buffers frame;
  MemoryBudget::Reservation memory;
  bool suppressed = false;
  // Not empty: the connection is closed after `frame`, and this is logged.
  std::string close_reason;
  std::string client_id;  // for that log line
};

// Outlives the handler's task.
class Context {
 public:
  // The references outlive the context. `stop` cancels the request.
  Context(ListenerState& listener, ConnectionState& connection, const wire::RequestHeader& header, std::stop_token stop, Reply& reply,
          std::function<void()> allow_next);

  const wire::RequestHeader& header() const { return header_; }
  int16_t version() const { return header_.api_version; }
  // Not checked for UTF-8.
  std::string client_id() const { return header_.client_id.value_or(""); }
  ListenerState& listener() { return listener_; }
  ConnectionState& connection() { return connection_; }
  // The client's user and address. `caller().stop` is requested when the client has gone.
  Caller& caller() { return caller_; }

  EventLoop& loop() { return listener_.services.loop; }
  Workers& workers() { return listener_.workers; }
  const Settings& settings() const { return listener_.services.settings; }
  Cluster& cluster() { return listener_.services.cluster; }
  MetadataCache& metadata() { return listener_.services.metadata; }
  SchemaService& schemas() { return listener_.services.schemas; }
  const LiveGateways& gateways() const { return listener_.services.gateways; }
  ShareMembers& share_members() { return listener_.shared.share_members; }
  // The broker id of the gateway that clients see as the partition's leader.
  int32_t LeaderOf(std::string_view topic, const v1::Partition& partition) {
    return gateways().Pick(topic, partition.partition(), cluster().nodes().racks().Of(partition)).broker_id;
  }
  // The gateways that clients see as the partition's replicas, the leader first. Valid until the next co_await.
  std::vector<const GatewayInfo*> ReplicasOf(const v1::Topic& topic, const v1::Partition& partition);

  // Cluster::Call as the client. If the client's user is no longer accepted, the session closes the connection.
  Task<client::Error> Call(const google::protobuf::Message& request, google::protobuf::Message& response) {
    return cluster().Call(caller_, request, response);
  }
  Task<client::Error> Call(const google::protobuf::Message& request, google::protobuf::Message& response, const CallOptions& options) {
    return cluster().Call(caller_, request, response, options);
  }

  // For Produce, once its batches are queued on the streams: the connection's next Produce request may start.
  void AllowNextProduce() const { allow_next_(); }
  // Accounts for a large response while it is built; the session accounts for every encoded response. A later call replaces the amount.
  // It never waits, so that slow readers cannot block other clients: a handler sizes its response by free_response_bytes().
  void HoldResponseMemory(size_t bytes) { reply_.memory = listener_.shared.response_memory.Take(bytes); }
  // The same for memory that outlives the request.
  MemoryBudget::Reservation TakeResponseMemory(size_t bytes) { return listener_.shared.response_memory.Take(bytes); }
  size_t free_response_bytes() const { return listener_.shared.response_memory.free_bytes(); }
  size_t used_response_bytes() const { return listener_.shared.response_memory.used_bytes(); }
  // For a response that lists items of unknown size: call AdmitResponseItem before each item, and AddResponseBytes with its size.
  // kNone: the item may be added. INVALID_REQUEST: the response has its maximum size. `retriable`: the response memory is exhausted.
  wire::ErrorCode AdmitResponseItem(wire::ErrorCode retriable);
  void AddResponseBytes(size_t bytes);
  // Waits until the request may decompress `bytes`. Shrink the reservation to the actual growth. Nothing: the wait was cancelled.
  Task<std::optional<MemoryBudget::Reservation>> ReserveDecompressionMemory(size_t bytes) {
    return listener_.shared.decompression_memory.Reserve(loop(), bytes, caller_.stop);
  }
  // Accounts for what a request has grown by in transcoding. It never waits; new requests wait while the budget is exceeded.
  MemoryBudget::Reservation TakeRequestMemory(size_t bytes) { return listener_.shared.request_memory.Take(bytes); }

  // The handler's response is not sent, as for acks=0.
  void SuppressResponse() { reply_.suppressed = true; }
  // Closes the connection after this response, and logs `reason`. Later requests are dropped.
  void CloseConnection(std::string reason) { reply_.close_reason = std::move(reason); }
  // Logs, at a limited rate and with the client's name, that it used something that the gateway does not support.
  void LogUnsupported(std::string_view feature);
  // The same for any event. `event` holds no unescaped text from the client.
  // `cause` is escaped and appended. Events that differ only in it count as repetitions.
  void LogWarning(const std::string& event, std::string_view cause = {});

 private:
  ListenerState& listener_;
  ConnectionState& connection_;
  const wire::RequestHeader& header_;
  Reply& reply_;
  const std::function<void()> allow_next_;
  Caller caller_;
  size_t listed_bytes_ = 0;
};

// Logs a warning that names the client, at most once a minute for the same event, host and client id. `event` holds no unescaped text
// from the client.
void LogClientEvent(ListenerState& listener, const ConnectionState& connection, std::string_view client_id, const std::string& event,
                    std::string_view cause = {});

}  // namespace flotilla::gateway::kafka
