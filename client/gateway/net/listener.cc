#include "client/gateway/net/listener.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <string>
#include <system_error>
#include <utility>

#include "storage/base/crc32c.h"

namespace flotilla::gateway {
namespace {

// After a failed accept, usually for lack of file descriptors.
constexpr Duration kAcceptBackoff = std::chrono::milliseconds(100);
// A peer that vanished is noticed after 90 seconds.
constexpr int kKeepaliveIdleSeconds = 60;
constexpr int kKeepaliveIntervalSeconds = 10;
constexpr int kKeepaliveProbes = 3;

void SetOption(int fd, int level, int name, int value) { ::setsockopt(fd, level, name, &value, sizeof(value)); }

void SetConnectionOptions(int fd) {
  SetOption(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  SetOption(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  SetOption(fd, IPPROTO_TCP, TCP_KEEPIDLE, kKeepaliveIdleSeconds);
  SetOption(fd, IPPROTO_TCP, TCP_KEEPINTVL, kKeepaliveIntervalSeconds);
  SetOption(fd, IPPROTO_TCP, TCP_KEEPCNT, kKeepaliveProbes);
}

// Best effort. Discards what the peer has sent, because closing a socket with unread bytes resets the connection.
void SendLastBytes(int fd, std::string_view bytes) {
  std::array<char, 4096> discarded{};
  ::recv(fd, discarded.data(), discarded.size(), 0);
  ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
}

config::Address AddressOf(const sockaddr_storage& address, socklen_t length) {
  constexpr std::string_view kMappedIpv4 = "::ffff:";
  std::array<char, NI_MAXHOST> host{};
  ::getnameinfo(reinterpret_cast<const sockaddr*>(&address), length, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST);
  std::string_view text = host.data();
  if (text.starts_with(kMappedIpv4) && text.contains('.')) text.remove_prefix(kMappedIpv4.size());
  const uint16_t port = address.ss_family == AF_INET6 ? reinterpret_cast<const sockaddr_in6*>(&address)->sin6_port
                                                      : reinterpret_cast<const sockaddr_in*>(&address)->sin_port;
  return {.host = std::string(text.substr(0, text.find('%'))), .port = ntohs(port)};
}

Status CannotListen(const config::Address& address, const std::string& cause) {
  return Status(Reason::kInvalidArgument, "cannot listen on " + config::ToString(address) + ": " + cause);
}

// Of a name with several addresses the first IPv4 address is taken, because clients try that one for "localhost".
Result<int> BindAndListen(const config::Address& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  const int failure = ::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &list);
  if (failure != 0) return CannotListen(address, ::gai_strerror(failure));
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(list, &freeaddrinfo);
  const addrinfo* chosen = list;
  while (chosen != nullptr && chosen->ai_family != AF_INET) chosen = chosen->ai_next;
  if (chosen == nullptr) chosen = list;

  const int fd = ::socket(chosen->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return CannotListen(address, std::generic_category().message(errno));
  SetOption(fd, SOL_SOCKET, SO_REUSEADDR, 1);
  if (::bind(fd, chosen->ai_addr, chosen->ai_addrlen) == 0 && ::listen(fd, SOMAXCONN) == 0) return fd;
  const std::string cause = std::generic_category().message(errno);
  ::close(fd);
  return CannotListen(address, cause);
}

}  // namespace

Result<std::unique_ptr<Listener>> Listener::Open(EventLoop& loop, ListenerOptions options) {
  FLOTILLA_ASSIGN_OR_RETURN(const int fd, BindAndListen(options.address));
  sockaddr_storage bound{};
  socklen_t length = sizeof(bound);
  PCHECK(::getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &length) == 0);
  options.address.port = AddressOf(bound, length).port;
  return std::unique_ptr<Listener>(new Listener(loop, fd, std::move(options)));
}

Listener::Listener(EventLoop& loop, int fd, ListenerOptions options)
    : loop_(loop),
      options_(std::move(options)),
      ready_(loop),
      descriptor_(std::make_unique<Descriptor>(loop, fd, [this] { ready_.NotifyAll(); })),
      connection_ended_(loop),
      log_limiter_(loop.clock()) {}

Task<void> Listener::Run(Protocol& protocol, std::stop_token stop) { return Run({{.loop = loop_, .protocol = protocol}}, std::move(stop)); }

Task<void> Listener::Run(std::vector<ProtocolLoop> loops, std::stop_token stop) {
  for (const ProtocolLoop& loop : loops) targets_.emplace_back(loop);
  while (!stop.stop_requested()) {
    const int error = AcceptOne();
    if (error == 0 || error == ECONNABORTED || error == EINTR) {
      co_await Yield(loop_);
    } else if (error == EAGAIN && descriptor_->Arm(Descriptor::Direction::kRead)) {
      co_await ready_.Wait(stop, kNoDeadline);
    } else {
      co_await Sleep(loop_, kAcceptBackoff, stop);
    }
  }
  descriptor_.reset();
  for (Target& target : targets_) target.loop.Dispatch(RequestStop{&target.stop});
  while (connections_ > 0) {
    co_await connection_ended_.Wait();
  }
}

int Listener::AcceptOne() {
  sockaddr_storage peer{};
  socklen_t length = sizeof(peer);
  const int fd = ::accept4(descriptor_->fd(), reinterpret_cast<sockaddr*>(&peer), &length, SOCK_NONBLOCK | SOCK_CLOEXEC);
  if (fd < 0) {
    const int error = errno;
    LOG_IF(WARNING, error != EAGAIN && error != ECONNABORTED && log_limiter_.Allow("accept"))
        << "cannot accept a connection: listener=" << config::ToString(address()) << " error=" << std::generic_category().message(error);
    return error;
  }
  if (connections_ >= options_.connections_max) {
    if (options_.tls == nullptr && !options_.rejection.empty()) SendLastBytes(fd, options_.rejection);
    ::close(fd);
    ++counters_.rejected;
    LOG_IF(WARNING, log_limiter_.Allow("limit"))
        << "rejecting connections at the limit: listener=" << config::ToString(address()) << " limit=" << options_.connections_max;
    return 0;
  }
  SetConnectionOptions(fd);
  const config::Address client = AddressOf(peer, length);
  // Round robin would give one loop every client's idle bootstrap connection, and the next its busy one.
  Target& target = targets_[crc32c::Value(config::ToString(client)) % targets_.size()];
  ++connections_;
  target.loop.Dispatch([this, &target, fd, client] { target.connections.Spawn(ServeAndRelease(target, fd, client)); });
  return 0;
}

Task<void> Listener::ServeAndRelease(Target& target, int fd, config::Address peer) {
  const Task<void> serve = Serve(target, fd, std::move(peer));
  co_await serve;
  loop_.Dispatch([this] {
    --connections_;
    connection_ended_.NotifyAll();
  });
}

Task<void> Listener::Serve(Target& target, int fd, config::Address peer) {
  Protocol& protocol = target.protocol;
  const std::stop_token stop = target.stop.get_token();
  Socket socket(target.loop, fd, std::move(peer));
  const MonotonicTime first_byte_deadline = target.loop.Now() + kFirstByteTimeout;
  const MonotonicTime handshake_deadline = target.loop.Now() + options_.handshake_timeout;
  const IoStatus first_byte = co_await socket.AwaitFirstByte(stop, first_byte_deadline);
  if (first_byte == IoStatus::kClosed || first_byte == IoStatus::kCancelled) co_return;
  ++counters_.accepted;
  ++counters_.open;
  const bool established = co_await Handshake(socket, stop, handshake_deadline);
  if (established) {
    co_await protocol.Serve(socket, stop);
  }
  --counters_.open;
}

Task<bool> Listener::Handshake(Socket& socket, std::stop_token stop, MonotonicTime deadline) {
  if (options_.tls == nullptr) co_return true;
  TlsContext& context = *options_.tls;
  const Status status = co_await socket.AcceptTls(context, stop, deadline);
  if (status.ok() || status.reason() == Reason::kCancelled) co_return status.ok();
  ++counters_.failed_handshakes;
  LOG_IF(WARNING, log_limiter_.Allow(socket.peer().host))
      << "TLS handshake failed: client=" << config::ToString(socket.peer()) << " error=" << Escaped(status.message());
  co_return false;
}

}  // namespace flotilla::gateway
