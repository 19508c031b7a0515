// Accepts TCP connections, performs the TLS handshake, and runs a protocol on each. Event loop thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>

#include "client/gateway/net/logging.h"
#include "client/gateway/net/socket.h"

namespace flotilla::gateway {

// A connection is counted and served from its first byte, or after this time. One that closes earlier is a TCP health check.
inline constexpr Duration kFirstByteTimeout = std::chrono::seconds(5);

class Protocol {
 public:
  virtual ~Protocol() = default;
  // Serves one connection. The socket outlives the task, and is closed when the task ends.
  virtual Task<void> Serve(Socket& socket, std::stop_token stop) = 0;
};

struct ListenerOptions {
  // Port 0 takes a free port.
  config::Address address;
  // Further connections are closed at once.
  size_t connections_max = 0;
  // Null: plain text. Outlives the listener.
  TlsContext* tls = nullptr;
  Duration handshake_timeout = std::chrono::seconds(10);
  // Sent to a plain text connection beyond `connections_max` before it is closed.
  std::string rejection;
};

struct ListenerCounters {
  uint64_t open = 0;
  uint64_t accepted = 0;
  uint64_t rejected = 0;
  uint64_t failed_handshakes = 0;
};

class Listener {
 public:
  // Binds and listens. Blocks while a host name is resolved. INVALID_ARGUMENT says why the address cannot be used.
  static Result<std::unique_ptr<Listener>> Open(EventLoop& loop, ListenerOptions options);

  // Accepts connections until `stop`. Then closes the port, and waits for the connections to end. At most once.
  Task<void> Run(Protocol& protocol, std::stop_token stop);

  // With the bound port.
  const config::Address& address() const { return options_.address; }
  const ListenerCounters& counters() const { return counters_; }

 private:
  Listener(EventLoop& loop, int fd, ListenerOptions options);
  // Returns accept's errno, or 0.
  int AcceptOne(Protocol& protocol, const std::stop_token& stop);
  Task<void> Serve(Protocol& protocol, int fd, config::Address peer, std::stop_token stop);
  // False: the connection has to be closed. `socket` outlives the task.
  Task<bool> Handshake(Socket& socket, std::stop_token stop, MonotonicTime deadline);

  EventLoop& loop_;
  const ListenerOptions options_;
  Condition ready_;
  std::unique_ptr<Descriptor> descriptor_;  // null after Run
  TaskGroup connections_;
  ListenerCounters counters_;
  LogLimiter log_limiter_;
};

}  // namespace flotilla::gateway
