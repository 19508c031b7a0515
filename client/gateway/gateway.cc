#include "client/gateway/gateway.h"

#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "client/text/secret_path.h"

namespace flotilla::gateway {
namespace {

// Enough for several scrapers and probes.
constexpr size_t kStatusConnectionsMax = 64;
constexpr size_t kStatusBodyBytesMax = 1024;
constexpr Duration kStatusTimeout = std::chrono::seconds(10);
// Each loop has its own connections to the nodes and its own caches.
constexpr unsigned kDefaultThreadsMax = 8;
constexpr Duration kClusterKeysInterval = std::chrono::milliseconds(250);

Result<client::ClientOptions> ClientOptionsOf(const GatewayConfig& settings) {
  client::ClientOptions options;
  options.brokers.push_back(settings.brokers);
  options.tls = settings.cluster_tls;
  if (client::CheckRack(settings.rack).ok()) options.rack = settings.rack;  // no node is in any other
  if (!settings.api_key_file.empty()) {
    if (const std::string shown = cli::ShownSecretPath(settings.api_key_file); shown != settings.api_key_file) {
      return Status(Reason::kInvalidArgument, "cluster.api_key_file: cannot find " + shown);
    }
    FLOTILLA_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(settings.api_key_file));
    options.api_key = text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
    if (options.api_key.empty()) return Status(Reason::kInvalidArgument, "cluster.api_key_file is empty: " + settings.api_key_file);
  }
  client::Error error = client::ReadTlsKeys(options.tls).error();
  if (error.ok()) error = client::CheckIdentity(options);
  if (!error.ok()) return Status(Reason::kInvalidArgument, "invalid credentials for the cluster: " + std::string(error.message()));
  return options;
}

void CollectListener(http::MetricWriter& writer, const std::string& name, const ListenerCounters& counters) {
  const http::Labels labels = {{.name = "listener", .value = name}};
  writer.Gauge("flotilla_gateway_connections", "Open client connections.", labels, static_cast<double>(counters.open));
  writer.Counter("flotilla_gateway_connections_accepted_total", "Accepted connections.", labels, static_cast<double>(counters.accepted));
  writer.Counter("flotilla_gateway_connections_rejected_total", "Connections closed at the connection limit.", labels,
                 static_cast<double>(counters.rejected));
  writer.Counter("flotilla_gateway_tls_handshake_failures_total", "Failed TLS handshakes.", labels,
                 static_cast<double>(counters.failed_handshakes));
}

void CollectRackBytes(http::MetricWriter& writer, const std::vector<Shard*>& shards) {
  for (const auto& [traffic, counts] : {std::pair{"produce", &NodeRacks::produced}, {"fetch", &NodeRacks::fetched}}) {
    for (const auto& [rack, count] : {std::pair{"local", &NodeRacks::ByteCounts::local}, {"remote", &NodeRacks::ByteCounts::remote}}) {
      uint64_t bytes = 0;
      for (Shard* shard : shards) bytes += std::invoke(count, std::invoke(counts, shard->nodes.racks()));
      writer.Counter("flotilla_gateway_rack_bytes_total",
                     "Bytes produced to and fetched from the nodes. The rack is remote if the node is not in kafka.rack.",
                     {{.name = "traffic", .value = traffic}, {.name = "rack", .value = rack}}, static_cast<double>(bytes));
    }
  }
}

}  // namespace

Result<std::unique_ptr<Gateway>> Gateway::Open(EventLoop& loop, const GatewayConfig& settings) {
  FLOTILLA_ASSIGN_OR_RETURN(client::ClientOptions client_options, ClientOptionsOf(settings));
  GatewayConfig complete = settings;
  if (!settings.registry_ca_file.empty()) {
    FLOTILLA_ASSIGN_OR_RETURN(complete.schemas.remote.ca_certificates, ReadTextFile(settings.registry_ca_file));
  }
  std::unique_ptr<Gateway> opened(new Gateway(loop, std::move(complete), std::move(client_options)));
  FLOTILLA_RETURN_IF_ERROR(opened->WatchClusterKeys());
  FLOTILLA_RETURN_IF_ERROR(opened->OpenListeners());
  return opened;
}

Gateway::Gateway(EventLoop& loop, GatewayConfig settings, client::ClientOptions client_options)
    : loop_(loop),
      config_(std::move(settings)),
      kafka_state_(config_.kafka, loop.clock()),
      primary_(loop, config_, std::make_shared<client::Client>(std::move(client_options)), kafka_state_),
      shards_{&primary_},
      http_authenticator_(loop, config_.http, primary_.backend),
      pages_({static_cast<http::MetricSource*>(this)}, {static_cast<http::ReadinessSource*>(this)}),
      status_settings_{.status_pages = &pages_,
                       .body_bytes_max = kStatusBodyBytesMax,
                       .request_timeout = kStatusTimeout,
                       .idle_timeout = kStatusTimeout},
      status_server_(loop, status_settings_, primary_.backend, primary_.schemas, http_authenticator_) {}

Status Gateway::WatchClusterKeys() {
  const client::TlsOptions& options = config_.cluster_tls;
  if (options.ca_file.empty()) return {};
  const tls::KeyFiles files = {.authorities = options.ca_file, .certificate = options.cert_file, .key = options.key_file};
  const tls::KeyFiles names = {.authorities = "cluster.ca", .certificate = "cluster.cert", .key = "cluster.key"};
  FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<tls::KeyWatch> watch, tls::KeyWatch::Open(files, tls::Use::kClient, names, loop_.clock()));
  cluster_key_watch_ = std::move(watch);
  cluster_keys_ = cluster_key_watch_->keys();
  cluster_key_watcher_ = StartReloadThread([this] { cluster_key_watch_->Look(); });
  return {};
}

Status Gateway::OpenListeners() {
  if (config_.tls.enabled()) {
    FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<TlsContext> context, TlsContext::Open(config_.tls, loop_.clock()));
    tls_ = std::move(context);
  }
  if (config_.listen) {
    const auto connections_max = static_cast<size_t>(config_.connections_max);
    const ListenerOptions options{.address = *config_.listen, .connections_max = connections_max, .tls = tls_.get()};
    FLOTILLA_RETURN_IF_ERROR(OpenListener(options, kafka_listener_));
    GatewayInfo self{.broker_id = config_.broker_id, .address = *config_.advertise, .rack = config_.rack};
    if (self.address.port == 0) self.address.port = kafka_listener_->address().port;
    registry_ = std::make_unique<GatewayRegistry>(loop_, primary_.cluster, std::move(self), config_.listener_name);
  }
  if (config_.http_listen) {
    const auto connections_max = static_cast<size_t>(config_.http_connections_max);
    const ListenerOptions options{.address = *config_.http_listen,
                                  .connections_max = connections_max,
                                  .tls = tls_.get(),
                                  .rejection = web::ConnectionLimitResponse(connections_max)};
    FLOTILLA_RETURN_IF_ERROR(OpenListener(options, http_listener_));
  }
  if (!config_.metrics_listen) return {};
  return OpenListener({.address = *config_.metrics_listen, .connections_max = kStatusConnectionsMax}, status_listener_);
}

Status Gateway::OpenListener(ListenerOptions options, std::unique_ptr<Listener>& listener) {
  FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<Listener> opened, Listener::Open(loop_, std::move(options)));
  listener = std::move(opened);
  return {};
}

Task<void> Gateway::Run(const ServiceManager& manager, std::ostream& out) {
  const std::stop_token stop = stop_.get_token();
  TaskGroup background(loop_);
  background.Spawn(primary_.Maintain(stop, /*is_primary=*/true));
  if (cluster_key_watch_ != nullptr) background.Spawn(ReloadClusterKeys());
  if (status_listener_ != nullptr) {
    LOG(INFO) << "serving metrics: address=" << config::ToString(status_listener_->address());
    background.Spawn(status_listener_->Run(status_server_, stop));
  }
  const std::optional<Duration> watchdog = manager.watchdog();
  if (watchdog.has_value()) background.Spawn(FeedWatchdog(manager, *watchdog / 3));

  manager.Status("waiting for the cluster");
  const client::Error error = co_await JoinCluster();
  if (error.ok()) {
    if (registry_ != nullptr) {
      StartShards();
      background.Spawn(registry_->Maintain(stop, [this] { PublishGateways(); }));
    }
    co_await Serve(manager, out);
  } else if (!stop.stop_requested()) {
    failure_ = error;
  }
  Stop();
  co_await background.Join();
}

Task<client::Error> Gateway::JoinCluster() {
  const std::stop_token stop = stop_.get_token();
  const client::Error connected = co_await primary_.cluster.Connect(stop);
  if (!connected.ok() || registry_ == nullptr) co_return connected;
  const client::Error registered = co_await registry_->Register(stop);
  if (registered.code() != client::ErrorCode::kPermissionDenied) co_return registered;
  co_return registered.Prefixed("the gateway's user needs read and write on path:/flotilla.gateways/*");
}

void Gateway::StartShards() {
  const size_t count =
      config_.threads != 0 ? static_cast<size_t>(config_.threads) : std::min(std::thread::hardware_concurrency(), kDefaultThreadsMax);
  while (shards_.size() < count) {
    Shard& shard = shard_threads_.emplace_back(std::make_unique<ShardThread>(config_, primary_.client, kafka_state_))->shard();
    shard.cluster.ConnectLike(primary_.cluster);
    for (Shard* other : shards_) {
      other->metadata.AddSibling(shard.metadata);
      shard.metadata.AddSibling(other->metadata);
    }
    shards_.push_back(&shard);
  }
  PublishGateways();
  for (const std::unique_ptr<ShardThread>& thread : shard_threads_) thread->Start();
}

void Gateway::PublishGateways() {
  for (Shard* shard : shards_)
    shard->loop.Dispatch([shard, gateways = registry_->gateways(config_.kafka.own_rack_only)] { shard->gateways = gateways; });
}

Task<void> Gateway::Serve(const ServiceManager& manager, std::ostream& out) {
  const std::stop_token stop = stop_.get_token();
  const std::string ready = ReadyLine();
  LOG(INFO) << ready;
  out << ready << '\n' << std::flush;
  manager.Status(ready);
  manager.Ready();
  serving_ = true;
  TaskGroup listeners(loop_);
  if (kafka_listener_ != nullptr) {
    std::vector<ProtocolLoop> loops;
    loops.reserve(shards_.size());
    for (Shard* shard : shards_) loops.push_back({.loop = shard->loop, .protocol = shard->kafka_server});
    listeners.Spawn(kafka_listener_->Run(std::move(loops), stop));
  }
  if (http_listener_ != nullptr) listeners.Spawn(ServeHttp());
  co_await listeners.Join();
  co_await primary_.schemas.Drain();
}

Task<void> Gateway::ServeHttp() {
  http_server_ = std::make_unique<web::Server>(loop_, config_.http, primary_.backend, primary_.schemas, http_authenticator_);
  web::Server& server = *http_server_;
  Listener& listener = *http_listener_;
  const std::stop_token stop = stop_.get_token();
  co_await listener.Run(server, stop);
  co_await server.Drain();
}

// A client reads its TLS files only once, so new keys need a new client.
Task<void> Gateway::ReloadClusterKeys() {
  const std::stop_token stop = stop_.get_token();
  while (!stop.stop_requested()) {
    co_await Sleep(loop_, kClusterKeysInterval, stop);
    const std::shared_ptr<const tls::KeyMaterial> keys = cluster_key_watch_->keys();
    if (keys == cluster_keys_) continue;
    auto fresh = std::make_shared<client::Client>(primary_.client->options());
    // The files have changed again, and are invalid at the moment.
    if (fresh->view().bootstrap().empty()) continue;
    for (Shard* shard : shards_) shard->loop.Dispatch([shard, fresh] { shard->ReplaceClient(fresh); });
    cluster_keys_ = keys;
    LOG(INFO) << "reconnecting to the nodes with new TLS keys";
  }
}

Task<void> Gateway::FeedWatchdog(const ServiceManager& manager, Duration interval) {
  const std::stop_token stop = stop_.get_token();
  while (!stop.stop_requested()) {
    bool all_respond = true;
    for (Shard* shard : shards_) {
      if (shard->responds.exchange(false)) shard->loop.Dispatch([shard] { shard->responds = true; });
      else all_respond = false;
    }
    if (all_respond) manager.Alive();
    co_await Sleep(loop_, interval, stop);
  }
}

std::string Gateway::ReadyLine() const {
  std::string line = "flotilla-gateway is ready:";
  if (kafka_listener_ != nullptr) {
    line += " kafka=" + config::ToString(kafka_listener_->address());
    line += " advertised=" + config::ToString(registry_->self().address);
    line += " broker_id=" + std::to_string(registry_->self().broker_id);
  }
  if (http_listener_ != nullptr) line += " http=" + config::ToString(http_listener_->address());
  if (status_listener_ != nullptr) line += " metrics=" + config::ToString(status_listener_->address());
  return line;
}

void Gateway::Collect(http::MetricWriter& writer) {
  if (kafka_listener_ != nullptr) {
    CollectListener(writer, "kafka", kafka_listener_->counters());
    writer.Gauge("flotilla_gateway_live_gateways", "Live gateways, this one included.", {},
                 static_cast<double>(primary_.gateways.live().size()));
  }
  if (http_listener_ != nullptr) CollectListener(writer, "http", http_listener_->counters());
  if (tls_ != nullptr) {
    writer.Gauge("flotilla_gateway_certificate_expiry_seconds", "When the listener's certificate expires, as Unix time.", {},
                 static_cast<double>(tls_->certificate_expiry_s()));
  }
  if (kafka_listener_ != nullptr && serving_) kafka::CollectMetrics(kafka_state_, writer);
  CollectRackBytes(writer, shards_);
  if (http_server_ != nullptr) http_server_->Collect(writer);
}

std::vector<http::ReadinessCheck> Gateway::Checks() {
  const int64_t now_s = loop_.clock().WallMillis() / 1000;
  return {{.name = "registered", .ok = serving_, .reason = "waiting for the cluster; the log says why"},
          {.name = "cluster", .ok = primary_.nodes.AnyResponsive(), .reason = "no node responds"},
          {.name = "credentials",
           .ok = !primary_.nodes.CredentialsRejected(),
           .reason = "the nodes reject the gateway's credentials; the log says why"},
          {.name = "cluster_certificate",
           .ok = cluster_keys_ == nullptr || now_s < cluster_keys_->end_s,
           .reason = "cluster.cert or cluster.ca has expired; replace the file"},
          {.name = "certificate",
           .ok = tls_ == nullptr || now_s < tls_->certificate_expiry_s(),
           .reason = "tls.cert or tls.ca has expired; replace the file"}};
}

}  // namespace flotilla::gateway
