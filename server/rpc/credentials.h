// What connections are made with: the one place where credentials are built.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "storage/tls/key_watch.h"
#include "storage/tls/trust.h"

namespace grpc {
class AuthContext;
class ChannelCredentials;
class ServerCredentials;
}  // namespace grpc

namespace flotilla::rpc {

// Of the peer port and of the connections to other nodes' peer ports.
struct PeerCredentials {
  std::shared_ptr<grpc::ServerCredentials> server;
  std::shared_ptr<grpc::ChannelCredentials> client;
};

// Plain TCP: whoever reaches the port is believed.
PeerCredentials InsecurePeerCredentials();

// What a handshake wants of the caller. A certificate that is shown has to be signed by the authorities.
enum class CallerCertificate : uint8_t { kNotAsked, kAsked, kDemanded };

// TLS at one port, with the keys that are in force when a connection begins. The authorities of `also_trusted`, if given, sign
// callers too. Both watches and this outlive the server.
std::shared_ptr<grpc::ServerCredentials> TlsServerCredentials(const tls::KeyWatch& keys, CallerCertificate wanted,
                                                              const tls::KeyWatch* also_trusted = nullptr);

// Whether the certificate of a connection's other side still counts; OK where it showed none. UNAUTHENTICATED: it was revoked, has ended,
// or its authority was taken out. Any thread; cheap enough for every call.
using CertificateCheck = std::function<Status(const grpc::AuthContext&)>;
// `trust` outlives the result.
CertificateCheck CheckAgainst(const tls::Trust& trust);

// What connections to other nodes are made with. Any thread.
class ChannelSecurity {
 public:
  virtual ~ChannelSecurity() = default;
  // For the next connection to `address`; the same object for as long as nothing changes.
  virtual std::shared_ptr<grpc::ChannelCredentials> For(const std::string& address) = 0;
  // A call over a connection made with `used` was not taken there.
  virtual void NotTaken(const std::string& address, const std::shared_ptr<grpc::ChannelCredentials>& used) = 0;
  // The CertificateCheck of nodes that are called.
  virtual Status CheckCallee(const grpc::AuthContext& callee) const = 0;
};

// Always the same.
std::shared_ptr<ChannelSecurity> FixedSecurity(std::shared_ptr<grpc::ChannelCredentials> credentials);
// TLS, with the keys that are in force. With `plain_too`, nodes that do not speak it are reached in plain text. References outlive this.
std::shared_ptr<ChannelSecurity> TlsSecurity(const tls::KeyWatch& keys, const tls::Trust& trust, bool plain_too);

}  // namespace flotilla::rpc
