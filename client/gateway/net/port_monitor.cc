#include "client/gateway/net/port_monitor.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <string>
#include <utility>

#include "client/gateway/net/listener.h"

namespace flotilla::gateway {
namespace {

// A connection is replaced after this time, before any idle timeout of the listener or of a firewall.
constexpr Duration kMonitorConnectionLifetime = std::chrono::seconds(2);
static_assert(2 * kMonitorConnectionLifetime <= kFirstByteTimeout, "the listener would count the monitor's connections");
constexpr Duration kMonitorConnectTimeout = std::chrono::seconds(2);
// The first reconnects are quick, because the kernel may close a killed process's connections before its listening socket.
constexpr Duration kMonitorBackoffMin = std::chrono::milliseconds(2);
constexpr Duration kMonitorBackoffMax = std::chrono::seconds(1);

// Returns a non-blocking socket that is connecting, or a negative errno.
int StartConnect(const std::string& ip, uint16_t port) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  addrinfo* target = nullptr;
  if (::getaddrinfo(ip.c_str(), std::to_string(port).c_str(), &hints, &target) != 0) return -EINVAL;
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(target, &freeaddrinfo);
  const int fd = ::socket(target->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  if (::connect(fd, target->ai_addr, target->ai_addrlen) == 0 || errno == EINPROGRESS) return fd;
  const int error = errno;
  ::close(fd);
  return -error;
}

class PortMonitor {
 public:
  PortMonitor(EventLoop& loop, PortMonitorOptions options, std::stop_token stop)
      : loop_(loop), options_(std::move(options)), stop_(std::move(stop)), ready_(loop) {}

  Task<void> Run() {
    const std::stop_token stop = stop_;
    bool connected = false;
    while (!stop.stop_requested()) {
      // The reconnect after a broken connection does not wait for DNS.
      if (!connected) {
        co_await Resolve();
      }
      const int error = co_await Connect();
      connected = error == 0;
      Update(error);
      if (connected) {
        const bool broke = co_await AwaitReady(Descriptor::Direction::kRead, kMonitorConnectionLifetime);
        if (!broke) backoff_ = kMonitorBackoffMin;
      }
      connection_.reset();
      const Duration pause = std::exchange(backoff_, std::min(backoff_ * 2, kMonitorBackoffMax));
      co_await Sleep(loop_, pause, stop);
    }
  }

 private:
  // Keeps the last IP address if the lookup fails.
  Task<void> Resolve() {
    const std::stop_token stop = stop_;
    const HostLookup lookup(loop_, options_.address.host, [this](const std::string& ip) {
      if (!ip.empty()) ip_ = ip;
      ready_.NotifyAll();
    });
    co_await ready_.Wait(stop, kNoDeadline);
  }

  // Returns an errno, or 0.
  Task<int> Connect() {
    if (stop_.stop_requested()) co_return ECANCELED;
    const int fd = StartConnect(ip_, options_.address.port);
    if (fd < 0) co_return -fd;
    connection_ = std::make_unique<Descriptor>(loop_, fd, [this] { ready_.NotifyAll(); });
    const bool finished = co_await AwaitReady(Descriptor::Direction::kWrite, kMonitorConnectTimeout);
    if (!finished) co_return ETIMEDOUT;
    int error = 0;
    socklen_t length = sizeof(error);
    co_return ::getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) == 0 ? error : errno;
  }

  // False: the wait timed out or was cancelled.
  Task<bool> AwaitReady(Descriptor::Direction direction, Duration timeout) {
    if (!connection_->Arm(direction)) co_return false;
    const std::stop_token stop = stop_;
    const MonotonicTime deadline = loop_.Now() + timeout;
    co_return co_await ready_.Wait(stop, deadline);
  }

  void Update(int connect_error) {
    PortState next = state_;
    if (connect_error == 0) {
      next = PortState::kOpen;
    } else if (connect_error == ECONNREFUSED && state_ == PortState::kOpen) {
      next = PortState::kClosed;
      closed_until_ = loop_.Now() + options_.closed_timeout;
    } else if (state_ == PortState::kClosed && loop_.Now() >= closed_until_) {
      next = PortState::kUnknown;
    }
    if (next == state_ || stop_.stop_requested()) return;
    state_ = next;
    backoff_ = kMonitorBackoffMin;
    options_.on_change(state_);
  }

  EventLoop& loop_;
  const PortMonitorOptions options_;
  const std::stop_token stop_;
  Condition ready_;
  std::string ip_;                          // "": not resolved yet
  std::unique_ptr<Descriptor> connection_;  // null between connections
  PortState state_ = PortState::kUnknown;
  MonotonicTime closed_until_;
  Duration backoff_ = kMonitorBackoffMin;
};

}  // namespace

Task<void> MonitorPort(EventLoop& loop, PortMonitorOptions options, std::stop_token stop) {
  PortMonitor monitor(loop, std::move(options), std::move(stop));
  co_await monitor.Run();
}

}  // namespace flotilla::gateway
