#include "server/rpc/credentials.h"

#include <glog/logging.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpcpp/security/auth_context.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>

#include <set>
#include <utility>

#include "server/errors/refusal.h"
#include "storage/base/mutex.h"

namespace flotilla::rpc {
namespace {

grpc_ssl_client_certificate_request_type RequestOf(CallerCertificate wanted) {
  switch (wanted) {
    case CallerCertificate::kNotAsked: return GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE;
    case CallerCertificate::kAsked: return GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY;
    case CallerCertificate::kDemanded: break;
  }
  return GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY;
}

std::string_view PropertyOf(const grpc::AuthContext& context, const char* name) {
  const std::vector<grpc::string_ref> values = context.FindPropertyValues(name);
  return values.empty() ? std::string_view() : std::string_view(values.front().data(), values.front().size());
}

Status CheckOtherSide(const tls::Trust& trust, const grpc::AuthContext& context) {
  const std::string_view certificate = PropertyOf(context, GRPC_X509_PEM_CERT_PROPERTY_NAME);
  if (certificate.empty()) return {};
  std::string_view chain = PropertyOf(context, GRPC_X509_PEM_CERT_CHAIN_PROPERTY_NAME);
  if (chain.starts_with(certificate)) chain.remove_prefix(certificate.size());  // a server's does, a caller's does not
  const Status counts = trust.Check({.certificate = certificate, .chain = chain});
  return counts.ok() ? counts : Refuse(Refusal::kUnauthenticated, std::string(counts.message()));
}

// gRPC's C++ classes take keys once, or poll files without comparing key and certificate. Its core asks for them with each connection, and
// that is what this gives to C++.
class WatchedCredentials final : public grpc::ServerCredentials {
 public:
  WatchedCredentials(const tls::KeyWatch& keys, CallerCertificate wanted, const tls::KeyWatch* also_trusted)
      : keys_(keys),
        also_trusted_(also_trusted),
        core_(grpc_ssl_server_credentials_create_with_options(
            grpc_ssl_server_credentials_create_options_using_config_fetcher(RequestOf(wanted), &Fetch, this))) {}
  ~WatchedCredentials() override { grpc_server_credentials_release(core_); }

  void SetAuthMetadataProcessor(const std::shared_ptr<grpc::AuthMetadataProcessor>& /*processor*/) override {
    LOG(FATAL) << "who may do what is decided in server/security";
  }

 private:
  int AddPortToServer(const std::string& address, grpc_server* server) override {
    return grpc_server_add_http2_port(server, address.c_str(), core_);
  }

  static grpc_ssl_certificate_config_reload_status Fetch(void* self, grpc_ssl_server_certificate_config** config) {
    return static_cast<WatchedCredentials*>(self)->Give(config);
  }

  grpc_ssl_certificate_config_reload_status Give(grpc_ssl_server_certificate_config** config) {
    const std::shared_ptr<const tls::KeyMaterial> keys = keys_.keys();
    const std::shared_ptr<const tls::KeyMaterial> also = also_trusted_ == nullptr ? nullptr : also_trusted_->keys();
    const MutexLock lock(mutex_);
    if (keys == given_ && also == also_given_) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
    const grpc_ssl_pem_key_cert_pair pair{.private_key = keys->key.c_str(), .cert_chain = keys->certificate.c_str()};
    // It wants authorities also where clients are asked for nothing.
    const std::string authorities = also == nullptr ? keys->authorities : keys->authorities + "\n" + also->authorities;
    *config = grpc_ssl_server_certificate_config_create(authorities.c_str(), &pair, 1);
    given_ = keys;
    also_given_ = also;
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
  }

  const tls::KeyWatch& keys_;
  const tls::KeyWatch* const also_trusted_;
  Mutex mutex_;
  std::shared_ptr<const tls::KeyMaterial> given_ FLOTILLA_GUARDED_BY(mutex_);
  std::shared_ptr<const tls::KeyMaterial> also_given_ FLOTILLA_GUARDED_BY(mutex_);
  grpc_server_credentials* const core_;  // last: it may ask at once
};

class Fixed final : public ChannelSecurity {
 public:
  explicit Fixed(std::shared_ptr<grpc::ChannelCredentials> credentials) : credentials_(std::move(credentials)) {}
  std::shared_ptr<grpc::ChannelCredentials> For(const std::string& /*address*/) override { return credentials_; }
  void NotTaken(const std::string& /*address*/, const std::shared_ptr<grpc::ChannelCredentials>& /*used*/) override {}
  Status CheckCallee(const grpc::AuthContext& /*callee*/) const override { return {}; }

 private:
  const std::shared_ptr<grpc::ChannelCredentials> credentials_;
};

class Tls final : public ChannelSecurity {
 public:
  Tls(const tls::KeyWatch& keys, const tls::Trust& trust, bool plain_too)
      : keys_(keys), trust_(trust), plain_(plain_too ? grpc::InsecureChannelCredentials() : nullptr) {}

  std::shared_ptr<grpc::ChannelCredentials> For(const std::string& address) override {
    std::shared_ptr<const tls::KeyMaterial> keys = keys_.keys();
    const MutexLock lock(mutex_);
    if (keys != used_) {
      used_ = std::move(keys);
      tls_ =
          grpc::SslCredentials({.pem_root_certs = used_->authorities, .pem_private_key = used_->key, .pem_cert_chain = used_->certificate});
    }
    return plain_addresses_.contains(address) ? plain_ : tls_;
  }

  // The other way is tried next. Several connections may fail at once, and say so one after the other.
  void NotTaken(const std::string& address, const std::shared_ptr<grpc::ChannelCredentials>& used) override {
    if (plain_ == nullptr) return;
    const MutexLock lock(mutex_);
    if (used == plain_) plain_addresses_.erase(address);
    else plain_addresses_.insert(address);
  }

  Status CheckCallee(const grpc::AuthContext& callee) const override { return CheckOtherSide(trust_, callee); }

 private:
  const tls::KeyWatch& keys_;
  const tls::Trust& trust_;
  const std::shared_ptr<grpc::ChannelCredentials> plain_;  // null: never
  Mutex mutex_;
  std::shared_ptr<const tls::KeyMaterial> used_ FLOTILLA_GUARDED_BY(mutex_);
  std::shared_ptr<grpc::ChannelCredentials> tls_ FLOTILLA_GUARDED_BY(mutex_);
  std::set<std::string> plain_addresses_ FLOTILLA_GUARDED_BY(mutex_);  // of nodes: a few
};

}  // namespace

PeerCredentials InsecurePeerCredentials() {
  return {.server = grpc::InsecureServerCredentials(), .client = grpc::InsecureChannelCredentials()};
}

std::shared_ptr<grpc::ServerCredentials> TlsServerCredentials(const tls::KeyWatch& keys, CallerCertificate wanted,
                                                              const tls::KeyWatch* also_trusted) {
  return std::make_shared<WatchedCredentials>(keys, wanted, also_trusted);
}

CertificateCheck CheckAgainst(const tls::Trust& trust) {
  return [&trust](const grpc::AuthContext& context) { return CheckOtherSide(trust, context); };
}

std::shared_ptr<ChannelSecurity> FixedSecurity(std::shared_ptr<grpc::ChannelCredentials> credentials) {
  return std::make_shared<Fixed>(std::move(credentials));
}

std::shared_ptr<ChannelSecurity> TlsSecurity(const tls::KeyWatch& keys, const tls::Trust& trust, bool plain_too) {
  return std::make_shared<Tls>(keys, trust, plain_too);
}

}  // namespace flotilla::rpc
