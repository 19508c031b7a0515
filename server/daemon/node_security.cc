#include "server/daemon/node_security.h"

#include <chrono>
#include <tuple>
#include <utility>

#include "storage/tls/certificate.h"

namespace flotilla {
namespace {

using config::ClientAuth;
using config::TlsMode;

// The interval between checks for changed TLS files, which are few and small.
constexpr auto kLookEvery = std::chrono::seconds(2);
constexpr int64_t kDay = int64_t{24} * 60 * 60;
// This much notice leaves the operator time to renew.
constexpr int64_t kWarnDays = 30;
// A new CA means new files for every node and every client.
constexpr int64_t kAuthorityWarnDays = 90;

std::string Either(const std::string& own, const std::string& common) { return own.empty() ? common : own; }

std::string EndWarning(const tls::KeyMaterial& keys, const std::string& port, int64_t now_s) {
  const int64_t left = keys.end_s - now_s;
  if (left > kWarnDays * kDay) {
    if (keys.authorities_end_s - now_s > kAuthorityWarnDays * kDay) return "";
    return "CERTIFICATE_ENDS: the CA certificate of its " + port + " port expires on " + tls::DateText(keys.authorities_end_s) +
           "; create a new CA (flotilla cert init) and rotate to it as deploy/docs/tls.md describes";
  }
  const std::string when = (left <= 0 ? " expired on " : " expires on ") + tls::DateText(keys.end_s);
  return "CERTIFICATE_ENDS: the certificate of its " + port + " port (" + keys.name + "), or a CA certificate in its chain," + when +
         "; create new ones (flotilla cert) and replace the old files: no restart is needed";
}

rpc::CallerCertificate WantedBy(ClientAuth client_auth) {
  if (client_auth == ClientAuth::kNone) return rpc::CallerCertificate::kNotAsked;
  return client_auth == ClientAuth::kOptional ? rpc::CallerCertificate::kAsked : rpc::CallerCertificate::kDemanded;
}

}  // namespace

std::vector<NamedKeyFiles> KeyFilesOf(const config::TlsConfig& config) {
  const bool own = !config.peer_cert.empty();
  return {{.files = {.authorities = config.ca, .certificate = config.cert, .key = config.key},
           .keys = {.authorities = "tls.ca", .certificate = "tls.cert", .key = "tls.key"},
           .use = tls::Use::kServer},
          {.files = {.authorities = Either(config.peer_ca, config.ca),
                     .certificate = Either(config.peer_cert, config.cert),
                     .key = Either(config.peer_key, config.key)},
           .keys = {.authorities = config.peer_ca.empty() ? "tls.ca" : "tls.peer_ca",
                    .certificate = own ? "tls.peer_cert" : "tls.cert",
                    .key = own ? "tls.peer_key" : "tls.key"},
           .use = tls::Use::kPeers}};
}

Result<std::unique_ptr<NodeSecurity>> NodeSecurity::Start(const config::Config& config, const Clock& clock) {
  std::unique_ptr<NodeSecurity> security(new NodeSecurity(config, clock));
  if (config.tls.mode == TlsMode::kOff) return security;
  const std::vector<NamedKeyFiles> files = KeyFilesOf(config.tls);
  for (const auto& [named, watch] : {std::pair{&files[0], &security->clients_}, std::pair{&files[1], &security->peers_}}) {
    FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<tls::KeyWatch> opened, tls::KeyWatch::Open(named->files, named->use, named->keys, clock));
    *watch = std::move(opened);
  }
  for (const auto& [keys, trust] :
       {std::pair{security->clients_.get(), &security->trusted_clients_}, std::pair{security->peers_.get(), &security->trusted_peers_}}) {
    Result<std::unique_ptr<tls::Trust>> opened = tls::Trust::Open(*keys, config.tls.crl, clock);
    if (!opened.ok())
      return Status(Reason::kInvalidArgument, "tls.crl is " + config.tls.crl + ", which " + std::string(opened.status().message()));
    *trust = *std::move(opened);
  }
  security->thread_ = std::thread([self = security.get()] { self->Run(); });
  return security;
}

NodeSecurity::~NodeSecurity() {
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    stop_.NotifyAll();
  }
  if (thread_.joinable()) thread_.join();
}

void NodeSecurity::Run() {
  while (true) {
    {
      const MutexLock lock(mutex_);
      if (!stopping_) stop_.WaitFor(mutex_, kLookEvery);
      if (stopping_) return;
    }
    clients_->Look();
    trusted_clients_->Look();
    peers_->Look();
    trusted_peers_->Look();
  }
}

NodeSecurity::Port NodeSecurity::PortWith(const tls::KeyWatch& keys, const tls::Trust& trust, rpc::CallerCertificate wanted,
                                          const tls::KeyWatch* also_trusted) const {
  return {.plain = config_.tls.mode == TlsMode::kRequired ? nullptr : rpc::InsecurePeerCredentials().server,
          .tls = rpc::TlsServerCredentials(keys, wanted, also_trusted),
          .check = rpc::CheckAgainst(trust),
          .identity_demanded = config_.tls.mode == TlsMode::kRequired && wanted != rpc::CallerCertificate::kNotAsked};
}

NodeSecurity::Port NodeSecurity::client_port() const {
  if (clients_ == nullptr) return {.plain = rpc::InsecurePeerCredentials().server, .tls = nullptr};
  // Nodes also use the client port, with their peer certificates: the package drains a node before an upgrade.
  const bool own_authority = !config_.tls.peer_ca.empty();
  Port port = PortWith(*clients_, *trusted_clients_, WantedBy(config_.tls.client_auth), own_authority ? peers_.get() : nullptr);
  if (own_authority) port.node_check = rpc::CheckAgainst(*trusted_peers_);
  return port;
}

NodeSecurity::Port NodeSecurity::peer_port() const {
  if (peers_ == nullptr) return {.plain = rpc::InsecurePeerCredentials().server, .tls = nullptr};
  return PortWith(*peers_, *trusted_peers_, rpc::CallerCertificate::kDemanded, nullptr);
}

std::shared_ptr<rpc::ChannelSecurity> NodeSecurity::to_peers() const {
  if (peers_ == nullptr) return rpc::FixedSecurity(rpc::InsecurePeerCredentials().client);
  return rpc::TlsSecurity(*peers_, *trusted_peers_, /*plain_too=*/config_.tls.mode == TlsMode::kOptional);
}

std::vector<std::string> NodeSecurity::Warnings() const {
  std::vector<std::string> warnings;
  const config::ListenConfig& listen = config_.listen;
  const bool clients_reach_it = !config::IsLoopback(listen.client.host);
  const bool reached = clients_reach_it || !config::IsLoopback(listen.peer.host);
  if (reached && config_.tls.mode == TlsMode::kOff) {
    warnings.emplace_back("INSECURE: its ports are open to others without TLS; anyone who reaches them is trusted");
  } else if (reached && config_.tls.mode == TlsMode::kOptional) {
    warnings.emplace_back("INSECURE: its ports take plain text, too (tls.mode: optional); anyone who reaches them is trusted");
  } else if (clients_reach_it && config_.tls.client_auth == ClientAuth::kNone) {
    warnings.emplace_back(
        "INSECURE: it demands no certificate of clients (tls.client_auth: none); anyone who reaches its client port is trusted");
  }
  if (clients_ == nullptr) return warnings;
  const int64_t now_s = clock_.WallMillis() / 1000;
  const std::shared_ptr<const tls::KeyMaterial> clients = clients_->keys();
  const std::shared_ptr<const tls::KeyMaterial> peers = peers_->keys();
  for (std::string warning :
       {EndWarning(*clients, "client", now_s), clients->certificate == peers->certificate ? "" : EndWarning(*peers, "peer", now_s)}) {
    if (!warning.empty()) warnings.push_back(std::move(warning));
  }
  if (trusted_peers_->IsRevoked({.certificate = peers->certificate})) {
    warnings.push_back("CERTIFICATE_REVOKED: other nodes refuse its certificate (" + peers->name +
                       "); flotilla cert node --replace makes a new one");
  }
  return warnings;
}

void NodeSecurity::Collect(http::MetricWriter& writer) {
  for (const auto& [port, watch, trust] :
       {std::tuple{"client", clients_.get(), trusted_clients_.get()}, std::tuple{"peer", peers_.get(), trusted_peers_.get()}}) {
    const http::Labels labels = {{"port", port}};
    writer.Gauge("flotilla_certificate_end_timestamp_seconds",
                 "Earliest expiry time of the port's certificate and the CA certificates in its chain, in seconds since the Unix "
                 "epoch, or 0 without TLS.",
                 labels, watch == nullptr ? 0 : static_cast<double>(watch->keys()->end_s));
    writer.Gauge("flotilla_certificate_reload_success",
                 "0 while the port's TLS files cannot be loaded and the previous ones stay in use, otherwise 1.", labels,
                 watch == nullptr || (watch->up_to_date() && trust->up_to_date()) ? 1 : 0);
  }
}

}  // namespace flotilla
