// A listener's TLS configuration. Certificates, CAs and the revocation list are reloaded when their files change.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "storage/base/clock.h"
#include "storage/base/status.h"
#include "storage/tls/key_watch.h"
#include "storage/tls/trust.h"

struct ssl_ctx_st;
struct ssl_st;

namespace flotilla::gateway {

enum class ClientAuth : uint8_t { kNone, kOptional, kRequired };

struct TlsSettings {
  tls::KeyFiles files;
  // The certificate revocation list. "": none.
  std::string crl_file;
  ClientAuth client_auth = ClientAuth::kOptional;

  bool enabled() const { return !files.certificate.empty(); }
};

struct SslDeleter {
  void operator()(ssl_st* ssl) const;
  void operator()(ssl_ctx_st* context) const;
};
using SslPointer = std::unique_ptr<ssl_st, SslDeleter>;

// Any thread. A thread of its own reads the files.
class TlsContext {
 public:
  // `clock` outlives the context. INVALID_ARGUMENT says what is wrong with the files.
  static Result<std::unique_ptr<TlsContext>> Open(const TlsSettings& settings, const Clock& clock);

  // The server side of a new connection, with the newest valid certificate. Null: out of memory.
  SslPointer NewConnection();
  const tls::Trust& trust() const { return *trust_; }
  int64_t certificate_expiry_s() const { return watch_->keys()->end_s; }

 private:
  explicit TlsContext(ClientAuth client_auth) : client_auth_(client_auth) {}
  Status LoadKeys();

  const ClientAuth client_auth_;
  std::unique_ptr<tls::KeyWatch> watch_;
  std::unique_ptr<tls::Trust> trust_;
  std::mutex mutex_;
  std::shared_ptr<const tls::KeyMaterial> keys_;     // guarded by mutex_; the last ones given to LoadKeys
  std::unique_ptr<ssl_ctx_st, SslDeleter> context_;  // guarded by mutex_
  std::jthread watcher_;                             // last, so that it is joined first
};

// Calls `reload` once a second until the thread is destroyed.
std::jthread StartReloadThread(std::function<void()> reload);

// Returns OpenSSL's oldest queued error as text, and clears the queue.
std::string TakeOpenSslError();

}  // namespace flotilla::gateway
