// The TLS credentials of a node's ports, as configured in `tls:`. Key files can be replaced while the node runs.
//
//   Result<std::unique_ptr<NodeSecurity>> security = NodeSecurity::Start(config, clock);
//   ... (*security)->client_port() ...      // credentials of a server's port
//   ... (*security)->to_peers() ...         // and of connections to other nodes
#pragma once

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "deploy/service/metrics.h"
#include "server/config/config.h"
#include "server/rpc/credentials.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"
#include "storage/tls/key_watch.h"

namespace flotilla {

// The TLS files of one port, and their configuration keys. KeyFilesOf returns the client port's, then the peer port's.
struct NamedKeyFiles {
  tls::KeyFiles files;
  tls::KeyFiles keys;
  tls::Use use;
};
std::vector<NamedKeyFiles> KeyFilesOf(const config::TlsConfig& config);

// Outlives the servers and connections that are made with it.
class NodeSecurity final : public http::MetricSource {
 public:
  // Watches the files on its own thread. INVALID_ARGUMENT: they are unusable; the message names the key, the file and the fix.
  static Result<std::unique_ptr<NodeSecurity>> Start(const config::Config& config, const Clock& clock);
  ~NodeSecurity() override;

  // A credential is null if the port does not accept that transport.
  struct Port {
    std::shared_ptr<grpc::ServerCredentials> plain;
    std::shared_ptr<grpc::ServerCredentials> tls;
    // Runs when a call starts, and periodically while it is open.
    rpc::CertificateCheck check = nullptr;
    // Checks node certificates on the client port, if nodes have their own CA.
    rpc::CertificateCheck node_check = nullptr;
    // The handshake admits unauthenticated callers, but the configuration forbids serving them.
    bool identity_demanded = false;
  };
  // Each result may be used for one server only.
  Port client_port() const;
  Port peer_port() const;
  std::shared_ptr<rpc::ChannelSecurity> to_peers() const;

  // Any thread, here and below. "CERTIFICATE_ENDS: ..." when a certificate expires soon; "INSECURE: ..." while a port is unprotected.
  std::vector<std::string> Warnings() const;
  void Collect(http::MetricWriter& writer) override;

 private:
  NodeSecurity(const config::Config& config, const Clock& clock) : config_(config), clock_(clock) {}
  Port PortWith(const tls::KeyWatch& keys, const tls::Trust& trust, rpc::CallerCertificate wanted, const tls::KeyWatch* also_trusted) const;
  void Run();

  const config::Config config_;
  const Clock& clock_;
  // Null if TLS is off.
  std::unique_ptr<tls::KeyWatch> clients_;
  std::unique_ptr<tls::KeyWatch> peers_;
  std::unique_ptr<tls::Trust> trusted_clients_;
  std::unique_ptr<tls::Trust> trusted_peers_;

  Mutex mutex_;
  ConditionVariable stop_;
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace flotilla
