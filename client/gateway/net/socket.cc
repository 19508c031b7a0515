#include "client/gateway/net/socket.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <limits>
#include <utility>

#include "client/gateway/net/peer_certificate.h"

namespace flotilla::gateway {
namespace {

constexpr size_t kPiecesPerWriteMax = 64;
// One system call reads a size prefix together with the small requests behind it.
constexpr size_t kReadAheadBytes = size_t{8} << 10;

int ClampToInt(size_t size) { return static_cast<int>(std::min<size_t>(size, std::numeric_limits<int>::max())); }

// Releases the first `count` bytes, and returns the pieces that remain. The first of them is not empty.
std::span<Bytes> DropBytes(std::span<Bytes> pieces, size_t count) {
  while (!pieces.empty() && pieces.front().size() <= count) {
    count -= std::exchange(pieces.front(), Bytes()).size();
    pieces = pieces.subspan(1);
  }
  if (count > 0) pieces.front() = pieces.front().Slice(count, pieces.front().size() - count);
  return pieces;
}

bool WouldBlock(ssize_t result) { return result < 0 && (errno == EAGAIN || errno == EINTR); }

}  // namespace

Socket::Socket(EventLoop& loop, int fd, config::Address peer)
    : loop_(loop), peer_(std::move(peer)), ready_(loop), descriptor_(loop, fd, [this] {
        drained_ = false;
        ready_.NotifyAll();
      }) {}

Socket::~Socket() {
  if (ssl_ == nullptr || tls_failed_ || SSL_is_init_finished(ssl_.get()) != 1) return;
  SSL_shutdown(ssl_.get());  // best effort
  ERR_clear_error();
}

Task<IoStatus> Socket::AwaitFirstByte(std::stop_token stop, MonotonicTime deadline) {
  while (true) {
    char byte = 0;
    const ssize_t result = ::recv(descriptor_.fd(), &byte, 1, MSG_PEEK);
    if (result > 0) co_return IoStatus::kOk;
    const Attempt attempt{.closed = !WouldBlock(result)};
    const IoStatus status = co_await AwaitRetry(attempt, stop, deadline);
    if (status != IoStatus::kOk) co_return status;
  }
}

Task<Status> Socket::AcceptTls(TlsContext& context, std::stop_token stop, MonotonicTime deadline) {
  trust_ = &context.trust();
  ssl_ = context.NewConnection();
  if (ssl_ == nullptr || SSL_set_fd(ssl_.get(), descriptor_.fd()) != 1) co_return Status(Reason::kOverloaded, TakeOpenSslError());
  while (true) {
    const Attempt attempt = TryHandshake();
    if (attempt.bytes > 0) break;
    if (attempt.closed && ERR_peek_error() != 0) co_return Status(Reason::kInvalidArgument, TakeOpenSslError());
    const IoStatus status = co_await AwaitRetry(attempt, stop, deadline);
    if (status == IoStatus::kTimedOut) co_return Status(Reason::kInvalidArgument, "timed out");
    if (status != IoStatus::kOk) co_return Status(Reason::kCancelled, "the connection was closed");
  }
  SavePeerCertificate();
  co_return CheckPeerCertificate();
}

Task<ReadResult> Socket::ReadSome(std::span<char> buffer, std::stop_token stop, MonotonicTime deadline) {
  ReadResult result;
  while (result.status == IoStatus::kOk) {
    const Attempt attempt = TryRead(buffer);
    result.bytes = attempt.bytes;
    if (attempt.bytes > 0) break;
    const IoStatus status = co_await AwaitRetry(attempt, stop, deadline);
    result.status = status;
  }
  co_return result;
}

Task<IoStatus> Socket::Write(std::vector<Bytes> pieces, std::stop_token stop, Duration stall_timeout) {
  std::span<Bytes> unwritten = DropBytes(pieces, 0);
  MonotonicTime deadline = loop_.Now() + stall_timeout;
  while (!unwritten.empty()) {
    const Attempt attempt = TryWrite(unwritten);
    if (attempt.bytes > 0) {
      unwritten = DropBytes(unwritten, attempt.bytes);
      deadline = loop_.Now() + stall_timeout;
      continue;
    }
    const IoStatus status = co_await AwaitRetry(attempt, stop, deadline);
    if (status != IoStatus::kOk) co_return status;
  }
  co_return IoStatus::kOk;
}

void Socket::EndWriting() {
  if (ssl_ == nullptr) ::shutdown(descriptor_.fd(), SHUT_WR);
}

Status Socket::CheckPeerCertificate() const {
  if (peer_certificate_.empty()) return {};
  return trust_->Check({.certificate = peer_certificate_, .chain = peer_chain_});
}

Socket::Attempt Socket::TryHandshake() {
  ERR_clear_error();
  return TlsAttempt(SSL_accept(ssl_.get()));
}

Socket::Attempt Socket::TryRead(std::span<char> buffer) {
  if (tls_failed_) return {.closed = true};
  if (ssl_ != nullptr) {
    ERR_clear_error();
    return TlsAttempt(SSL_read(ssl_.get(), buffer.data(), ClampToInt(buffer.size())));
  }
  if (!unread_.empty()) return TakeUnread(buffer);
  if (drained_) return {.blocked_on = Descriptor::Direction::kRead};
  std::array<char, kReadAheadBytes> ahead;
  const std::array<iovec, 2> vectors = {{{buffer.data(), buffer.size()}, {ahead.data(), ahead.size()}}};
  const ssize_t result = ::readv(descriptor_.fd(), vectors.data(), vectors.size());
  if (result <= 0) return {.closed = !WouldBlock(result), .blocked_on = Descriptor::Direction::kRead};
  const auto bytes = static_cast<size_t>(result);
  drained_ = bytes < buffer.size() + ahead.size();
  if (bytes > buffer.size()) unread_ = Bytes::Copy({ahead.data(), bytes - buffer.size()});
  return {.bytes = std::min(bytes, buffer.size())};
}

Socket::Attempt Socket::TakeUnread(std::span<char> buffer) {
  const size_t bytes = unread_.view().copy(buffer.data(), buffer.size());
  unread_ = bytes == unread_.size() ? Bytes() : unread_.Slice(bytes, unread_.size() - bytes);
  return {.bytes = bytes};
}

Socket::Attempt Socket::TryWrite(std::span<const Bytes> pieces) {
  if (tls_failed_) return {.closed = true};
  if (ssl_ != nullptr) {
    ERR_clear_error();
    return TlsAttempt(SSL_write(ssl_.get(), pieces.front().data(), ClampToInt(pieces.front().size())));
  }
  std::array<iovec, kPiecesPerWriteMax> vectors{};
  msghdr message{};
  message.msg_iov = vectors.data();
  message.msg_iovlen = std::min(pieces.size(), vectors.size());
  for (size_t i = 0; i < message.msg_iovlen; ++i) vectors[i] = {const_cast<char*>(pieces[i].data()), pieces[i].size()};
  const ssize_t result = ::sendmsg(descriptor_.fd(), &message, MSG_NOSIGNAL);
  if (result > 0) return {.bytes = static_cast<size_t>(result)};
  return {.closed = !WouldBlock(result), .blocked_on = Descriptor::Direction::kWrite};
}

Socket::Attempt Socket::TlsAttempt(int result) {
  if (result > 0) return {.bytes = static_cast<size_t>(result)};
  switch (SSL_get_error(ssl_.get(), result)) {
    case SSL_ERROR_WANT_READ: return {.blocked_on = Descriptor::Direction::kRead};
    case SSL_ERROR_WANT_WRITE: return {.blocked_on = Descriptor::Direction::kWrite};
    case SSL_ERROR_ZERO_RETURN: return {.closed = true};
    default: tls_failed_ = true; return {.closed = true};
  }
}

Task<IoStatus> Socket::AwaitRetry(Attempt attempt, std::stop_token stop, MonotonicTime deadline) {
  if (attempt.closed || !descriptor_.Arm(attempt.blocked_on)) co_return IoStatus::kClosed;
  if (loop_.Now() < deadline) {
    WakeBy(deadline);
    co_await ready_.Wait(stop, kNoDeadline);
  }
  if (stop.stop_requested()) co_return IoStatus::kCancelled;
  co_return loop_.Now() < deadline ? IoStatus::kOk : IoStatus::kTimedOut;
}

// Nearly every wait has a later deadline than the one before. So the timer is kept, and a task that it wakes early just waits again.
void Socket::WakeBy(MonotonicTime deadline) {
  if (deadline >= wake_at_) return;
  wake_at_ = deadline;
  wake_timer_.emplace(loop_, deadline, [this] {
    wake_at_ = kNoDeadline;
    ready_.NotifyAll();
  });
}

void Socket::SavePeerCertificate() {
  X509* certificate = SSL_get0_peer_certificate(ssl_.get());
  if (certificate == nullptr) return;
  peer_certificate_ = PemOf(certificate);
  peer_names_ = NamesIn(certificate);
  const STACK_OF(X509)* chain = SSL_get_peer_cert_chain(ssl_.get());
  for (int i = 0; i < sk_X509_num(chain); ++i) peer_chain_ += PemOf(sk_X509_value(chain, i));
}

}  // namespace flotilla::gateway
