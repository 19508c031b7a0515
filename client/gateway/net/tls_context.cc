#include "client/gateway/net/tls_context.h"

#include <glog/logging.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include <condition_variable>
#include <mutex>
#include <utility>
#include <vector>

namespace flotilla::gateway {
namespace {

constexpr Duration kReloadInterval = std::chrono::seconds(1);

using BioPointer = std::unique_ptr<BIO, decltype(&BIO_free)>;
using X509Pointer = std::unique_ptr<X509, decltype(&X509_free)>;

BioPointer BioOver(const std::string& pem) { return {BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), &BIO_free}; }

std::vector<X509Pointer> ReadCertificates(const std::string& pem) {
  const BioPointer input = BioOver(pem);
  std::vector<X509Pointer> certificates;
  while (X509* certificate = PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr)) certificates.emplace_back(certificate, &X509_free);
  ERR_clear_error();  // the end of the text counts as an error
  return certificates;
}

bool UseCertificate(SSL_CTX* context, const tls::KeyMaterial& keys) {
  const std::vector<X509Pointer> chain = ReadCertificates(keys.certificate);
  if (chain.empty() || SSL_CTX_use_certificate(context, chain.front().get()) != 1) return false;
  for (size_t i = 1; i < chain.size(); ++i) {
    if (SSL_CTX_add1_chain_cert(context, chain[i].get()) != 1) return false;
  }
  const BioPointer input = BioOver(keys.key);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(PEM_read_bio_PrivateKey(input.get(), nullptr, nullptr, nullptr),
                                                                &EVP_PKEY_free);
  return key != nullptr && SSL_CTX_use_PrivateKey(context, key.get()) == 1;
}

bool VerifyClients(SSL_CTX* context, const tls::KeyMaterial& keys, ClientAuth client_auth) {
  if (client_auth == ClientAuth::kNone) return true;
  for (const X509Pointer& authority : ReadCertificates(keys.authorities)) {
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get()) != 1) return false;
    if (SSL_CTX_add_client_CA(context, authority.get()) != 1) return false;
  }
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | (client_auth == ClientAuth::kRequired ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0), nullptr);
  return true;
}

void SetProtocolOptions(SSL_CTX* context) {
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  // Sessions are not resumed: connections are long-lived, and each one verifies the client's certificate.
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  // An idle connection holds no record buffers.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE);
}

void RunReloadThread(const std::stop_token& stop, const std::function<void()>& reload) {
  std::mutex mutex;
  std::condition_variable_any stopped;
  std::unique_lock lock(mutex);
  while (!stopped.wait_for(lock, stop, kReloadInterval, [&stop] { return stop.stop_requested(); })) reload();
}

}  // namespace

void SslDeleter::operator()(ssl_st* ssl) const { SSL_free(ssl); }
void SslDeleter::operator()(ssl_ctx_st* context) const { SSL_CTX_free(context); }

Result<std::unique_ptr<TlsContext>> TlsContext::Open(const TlsSettings& settings, const Clock& clock) {
  std::unique_ptr<TlsContext> context(new TlsContext(settings.client_auth));
  const tls::KeyFiles names = {.authorities = "tls.ca", .certificate = "tls.cert", .key = "tls.key"};
  FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<tls::KeyWatch> watch, tls::KeyWatch::Open(settings.files, tls::Use::kServer, names, clock));
  context->watch_ = std::move(watch);
  FLOTILLA_ASSIGN_OR_RETURN(std::unique_ptr<tls::Trust> trust, tls::Trust::Open(*context->watch_, settings.crl_file, clock));
  context->trust_ = std::move(trust);
  FLOTILLA_RETURN_IF_ERROR(context->LoadKeys());
  context->watcher_ = StartReloadThread([self = context.get()] {
    self->watch_->Look();
    self->trust_->Look();
  });
  return context;
}

SslPointer TlsContext::NewConnection() {
  const std::lock_guard lock(mutex_);
  if (watch_->keys() != keys_) {
    const Status loaded = LoadKeys();
    LOG_IF(ERROR, !loaded.ok()) << "keeping the previous TLS certificate: " << loaded.message();
  }
  return SslPointer(SSL_new(context_.get()));
}

Status TlsContext::LoadKeys() {
  keys_ = watch_->keys();
  std::unique_ptr<ssl_ctx_st, SslDeleter> context(SSL_CTX_new(TLS_server_method()));
  if (context == nullptr || !UseCertificate(context.get(), *keys_) || !VerifyClients(context.get(), *keys_, client_auth_)) {
    return Status(Reason::kInvalidArgument, "OpenSSL rejects tls.cert, tls.key or tls.ca: " + TakeOpenSslError());
  }
  SetProtocolOptions(context.get());
  context_ = std::move(context);
  return {};
}

std::jthread StartReloadThread(std::function<void()> reload) { return std::jthread(RunReloadThread, std::move(reload)); }

std::string TakeOpenSslError() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  ERR_clear_error();
  return reason == nullptr ? "unknown error" : reason;
}

}  // namespace flotilla::gateway
