// What one event loop needs to serve clients. Each shard has its own connections to the nodes and its own caches, like a gateway of its
// own. The shards share the client's view of the cluster, and kafka::SharedState.
#pragma once

#include <atomic>
#include <memory>
#include <stop_token>
#include <thread>

#include "client/gateway/config.h"
#include "client/gateway/kafka/server.h"
#include "client/gateway/schemas/schema_service.h"

namespace flotilla::gateway {

// Belongs to the thread of its loop.
struct Shard {
  // The references outlive the shard.
  Shard(EventLoop& own_loop, const GatewayConfig& settings, std::shared_ptr<client::Client> shared_client, kafka::SharedState& kafka_state);

  // Probes the nodes and scans the replicas until `stop`.
  Task<void> Maintain(std::stop_token stop, bool is_primary);
  void ReplaceClient(const std::shared_ptr<client::Client>& fresh);

  EventLoop& loop;
  std::shared_ptr<client::Client> client;  // replaced when its TLS files change
  NodePool nodes;
  Cluster cluster;
  MetadataCache metadata;
  ClusterBackend backend;
  SchemaService schemas;
  LiveGateways gateways;
  kafka::Server kafka_server;
  // Any thread. The loop has run the watchdog's last callback.
  std::atomic<bool> responds = true;
};

// A shard with a loop and a thread of its own.
class ShardThread {
 public:
  ShardThread(const GatewayConfig& settings, std::shared_ptr<client::Client> client, kafka::SharedState& kafka_state)
      : shard_(loop_, settings, std::move(client), kafka_state) {}
  // The shard's connections have ended.
  ~ShardThread() { loop_.Post(RequestStop{&stop_}); }

  // After Start, other threads only post to its loop.
  Shard& shard() { return shard_; }
  void Start();

 private:
  Task<void> Run();

  EventLoop loop_;
  Shard shard_;
  std::stop_source stop_;
  std::jthread thread_;  // last, so that it is joined first
};

}  // namespace flotilla::gateway
