// Accepts TCP connections, performs the TLS handshake, and runs a protocol on each. Event loop thread only; the connections may run on
// other loops.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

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
  std::atomic<uint64_t> open = 0;
  std::atomic<uint64_t> accepted = 0;
  std::atomic<uint64_t> rejected = 0;
  std::atomic<uint64_t> failed_handshakes = 0;
};

// A protocol, and the loop on which it serves connections.
struct ProtocolLoop {
  EventLoop& loop;
  Protocol& protocol;
};

class Listener {
 public:
  // Binds and listens. Blocks while a host name is resolved. INVALID_ARGUMENT says why the address cannot be used.
  static Result<std::unique_ptr<Listener>> Open(EventLoop& loop, ListenerOptions options);

  // Accepts connections until `stop`. Then closes the port, and waits for the connections to end. At most once.
  Task<void> Run(Protocol& protocol, std::stop_token stop);

  // The same, with the connections spread over several loops. Destroy the listener only after their threads have ended.
  Task<void> Run(std::vector<ProtocolLoop> loops, std::stop_token stop);

  // With the bound port.
  const config::Address& address() const { return options_.address; }
  const ListenerCounters& counters() const { return counters_; }

 private:
  // Belongs to the thread of its loop.
  struct Target {
    explicit Target(const ProtocolLoop& on) : loop(on.loop), protocol(on.protocol), connections(on.loop) {}

    EventLoop& loop;
    Protocol& protocol;
    std::stop_source stop;
    TaskGroup connections;
  };

  Listener(EventLoop& loop, int fd, ListenerOptions options);
  // Returns accept's errno, or 0.
  int AcceptOne();
  // These run on the target's loop.
  Task<void> ServeAndRelease(Target& target, int fd, config::Address peer);
  Task<void> Serve(Target& target, int fd, config::Address peer);
  // False: the connection has to be closed. `socket` outlives the task.
  Task<bool> Handshake(Socket& socket, std::stop_token stop, MonotonicTime deadline);

  EventLoop& loop_;
  const ListenerOptions options_;
  Condition ready_;
  std::unique_ptr<Descriptor> descriptor_;  // null after Run
  std::deque<Target> targets_;
  size_t connections_ = 0;
  Condition connection_ended_;
  ListenerCounters counters_;
  LogLimiter log_limiter_;
};

}  // namespace flotilla::gateway
