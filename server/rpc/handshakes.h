// Limits concurrent TLS handshakes. A stalled handshake holds about 70 KiB until gRPC times it out. Connections above the limit wait in the
// listener, where they cost only a file descriptor.
//
// gRPC does not report the end of a handshake. A connection counts until its first call or until the handshake timeout.
#pragma once

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "storage/base/clock.h"

namespace flotilla::rpc {

struct HandshakeLimits {
  size_t count_max = 512;
  // After this long a waiting connection may evict this one: three worldwide round trips, and half of our clients' timeout.
  Duration turn = std::chrono::seconds(1);
  // gRPC has closed it by then, unless the handshake was done.
  Duration time_max = std::chrono::seconds(10);
};

class Handshakes {
 public:
  explicit Handshakes(const HandshakeLimits& bounds) : limits_(bounds) {}

  struct Room {
    bool found = false;
    std::optional<std::string> displaced = {};  // the connection to close in exchange
  };
  Room MakeRoom(MonotonicTime now) {
    while (!open_.empty() && now - open_.front().since >= limits_.time_max) open_.pop_front();
    if (open_.size() < limits_.count_max) return {.found = true};
    if (now - open_.front().since < limits_.turn) return {};
    Room room{.found = true, .displaced = std::move(open_.front().peer)};
    open_.pop_front();
    return room;
  }
  void Begin(std::string peer, MonotonicTime now) { open_.push_back({.peer = std::move(peer), .since = now}); }
  // The connection has made a call or has closed.
  void End(const std::string& peer) {
    std::erase_if(open_, [&peer](const Open& open) { return open.peer == peer; });
  }

 private:
  struct Open {
    std::string peer;
    MonotonicTime since;
  };

  const HandshakeLimits limits_;
  std::deque<Open> open_;  // the oldest first
};

}  // namespace flotilla::rpc
