// A client's TCP connection, in plain text or with TLS. It holds no buffer while it is idle. Event loop thread only.
// One task may read while another writes. The process must ignore SIGPIPE, because OpenSSL uses write(2).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "client/gateway/net/tls_context.h"
#include "client/gateway/net/wait.h"
#include "deploy/service/address.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway {

enum class IoStatus : uint8_t {
  kOk,
  kClosed,  // by the peer, or by a network or TLS error
  kTimedOut,
  kCancelled,
};

struct ReadResult {
  IoStatus status = IoStatus::kOk;
  size_t bytes = 0;
};

class Socket {
 public:
  // Takes over `fd`, which is non-blocking.
  Socket(EventLoop& loop, int fd, config::Address peer);
  ~Socket();

  // Waits until the peer has sent a byte, and does not consume it. For use before the first read or the TLS handshake.
  Task<IoStatus> AwaitFirstByte(std::stop_token stop, MonotonicTime deadline);
  // Performs the TLS handshake. `context` outlives the socket. CANCELLED: the peer left, or `stop` was requested.
  Task<Status> AcceptTls(TlsContext& context, std::stop_token stop, MonotonicTime deadline);

  // Reads at least one byte. `buffer` is not empty.
  Task<ReadResult> ReadSome(std::span<char> buffer, std::stop_token stop, MonotonicTime deadline);
  // Writes all `pieces`, and releases each one when it is written. Times out when the peer accepts nothing for `stall_timeout`.
  Task<IoStatus> Write(std::vector<Bytes> pieces, std::stop_token stop, Duration stall_timeout);
  // Shows a plain text peer the end of the stream. Reading goes on.
  void EndWriting();

  const config::Address& peer() const { return peer_; }
  // The names in the verified client certificate, as the cluster's certificate rules match them: "cn:app", "dns:app.example.org".
  // Empty: the client presented no certificate.
  const std::vector<std::string>& peer_names() const { return peer_names_; }
  // Fails if the client certificate has expired, was revoked or lost its CA since the handshake. Cheap enough for every request.
  Status CheckPeerCertificate() const;

 private:
  // The outcome of one non-blocking operation.
  struct Attempt {
    size_t bytes = 0;
    bool closed = false;
    Descriptor::Direction blocked_on = Descriptor::Direction::kRead;  // when there are no bytes
  };

  Attempt TryHandshake();
  Attempt TryRead(std::span<char> buffer);
  Attempt TakeUnread(std::span<char> buffer);
  Attempt TryWrite(std::span<const Bytes> pieces);
  Attempt TlsAttempt(int result);
  Task<IoStatus> AwaitRetry(Attempt attempt, std::stop_token stop, MonotonicTime deadline);
  void WakeBy(MonotonicTime deadline);
  void SavePeerCertificate();

  EventLoop& loop_;
  const config::Address peer_;
  Condition ready_;
  Descriptor descriptor_;
  // A read has emptied the kernel's buffer, and the descriptor has not been ready since. Plain text only.
  bool drained_ = false;
  Bytes unread_;  // what a read got beyond its buffer
  std::optional<Timer> wake_timer_;
  MonotonicTime wake_at_ = kNoDeadline;
  SslPointer ssl_;
  const tls::Trust* trust_ = nullptr;
  bool tls_failed_ = false;       // OpenSSL forbids further calls
  std::string peer_certificate_;  // PEM
  std::string peer_chain_;        // PEM
  std::vector<std::string> peer_names_;
};

}  // namespace flotilla::gateway
