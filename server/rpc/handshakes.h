// Which TLS connections may begin their handshake. One that stops in the middle holds some 70 KiB until gRPC's time for it is over, so only
// so many are let in at once; the others wait in the listener, where they cost a descriptor.
//
// gRPC does not tell when a handshake is done. A connection counts until its first call, or until that time is over.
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
  // After so long a connection gives way to one that waits: three round trips around the world, and half of what our clients wait.
  Duration turn = std::chrono::seconds(1);
  // gRPC has closed it by then, unless the handshake was done.
  Duration time_max = std::chrono::seconds(10);
};

class Handshakes {
 public:
  explicit Handshakes(const HandshakeLimits& bounds) : limits_(bounds) {}

  struct Room {
    bool found = false;
    std::optional<std::string> displaced = {};  // the connection to break off for it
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
  // It has made a call, or is gone.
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
