// A port's open connections, by the other side's address as gRPC writes it: "ipv4:10.0.0.1:5000", "ipv6:%5B::1%5D:5000".
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/rpc/socket_traffic.h"

namespace flotilla::rpc {

// "": the other side is gone.
std::string PeerOf(int fd);
std::string PeerAt(const sockaddr_storage& address);

struct ConnectionReads {
  std::string peer;
  uint64_t bytes = 0;  // that this process has read from it (server/rpc/socket_reads.h)
  uint64_t connection_id = 0;
};

// Any thread.
class ConnectionPort {
 public:
  virtual ~ConnectionPort() = default;
  // Breaks it off with a reset, and drops what it has sent that nobody has read. Nothing happens if there is none (any more). `why`
  // goes to the log.
  virtual void BreakOff(const std::string& peer, std::string_view why) = 0;
  // It has made a call, so its handshake is done.
  virtual void Established(const std::string& /*peer*/) {}
  // Tells apart connections that reuse a source port. 0: there is none; a closed one keeps its id for a while.
  virtual uint64_t ConnectionId(const std::string& peer) const = 0;
  bool IsOpen(const std::string& peer) const { return ConnectionId(peer) != 0; }
  // Nothing: it is gone.
  virtual std::optional<SocketTraffic> Traffic(const std::string& peer) const = 0;
  // Of all that are open, in any order.
  virtual std::vector<ConnectionReads> Reads() const = 0;
};

}  // namespace flotilla::rpc
