// The parts of flotilla-gateway, wired together. It runs on the primary shard's event loop, which also serves HTTP and the
// metrics. Kafka's connections are spread over all shards.
#pragma once

#include <memory>
#include <ostream>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "client/gateway/cluster/gateway_registry.h"
#include "client/gateway/config.h"
#include "client/gateway/http/cluster_authenticator.h"
#include "client/gateway/http/server.h"
#include "client/gateway/shard.h"
#include "deploy/service/service_manager.h"

namespace flotilla::gateway {

class Gateway final : private http::MetricSource, private http::ReadinessSource {
 public:
  // Reads the key files and binds the ports; does not need the cluster. `loop` outlives the gateway.
  static Result<std::unique_ptr<Gateway>> Open(EventLoop& loop, const GatewayConfig& settings);
  ~Gateway() override = default;

  // Waits for the cluster, writes one line with the bound addresses to `out`, and serves until Stop. The arguments outlive the task.
  Task<void> Run(const ServiceManager& manager, std::ostream& out);
  void Stop() { stop_.request_stop(); }
  // After Run: why the gateway could not start. OK if it was stopped.
  const client::Error& failure() const { return failure_; }

 private:
  Gateway(EventLoop& loop, GatewayConfig settings, client::ClientOptions client_options);
  Status WatchClusterKeys();
  Status OpenListeners();
  Status OpenListener(ListenerOptions options, std::unique_ptr<Listener>& listener);
  Task<client::Error> JoinCluster();
  void StartShards();
  void PublishGateways();
  Task<void> Serve(const ServiceManager& manager, std::ostream& out);
  Task<void> ServeHttp();
  Task<void> ReloadClusterKeys();
  Task<void> FeedWatchdog(const ServiceManager& manager, Duration interval);
  std::string ReadyLine() const;

  void Collect(http::MetricWriter& writer) override;
  std::vector<http::ReadinessCheck> Checks() override;

  EventLoop& loop_;
  const GatewayConfig config_;
  std::stop_source stop_;
  kafka::SharedState kafka_state_;
  Shard primary_;
  std::vector<Shard*> shards_;  // the primary one, and those of `shard_threads_`
  web::ClusterAuthenticator http_authenticator_;
  const http::Pages pages_;
  const web::Settings status_settings_;
  web::Server status_server_;
  std::unique_ptr<TlsContext> tls_;            // null: plain text
  std::unique_ptr<Listener> kafka_listener_;   // null: none
  std::unique_ptr<Listener> http_listener_;    // null: none
  std::unique_ptr<Listener> status_listener_;  // null: none
  std::unique_ptr<GatewayRegistry> registry_;  // null without a Kafka listener
  std::unique_ptr<web::Server> http_server_;   // null until the gateway has joined the cluster
  bool serving_ = false;
  client::Error failure_;

  std::unique_ptr<tls::KeyWatch> cluster_key_watch_;      // null without cluster.ca
  std::shared_ptr<const tls::KeyMaterial> cluster_keys_;  // those of the shards' client

  // Last, so that they are joined first.
  std::jthread cluster_key_watcher_;
  std::vector<std::unique_ptr<ShardThread>> shard_threads_;
};

}  // namespace flotilla::gateway
