#include "server/rpc/sockets.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <memory>

namespace flotilla::rpc {
namespace {

struct HostAndPort {
  std::string host;
  std::string port;
};

// "host:port", "[v6]:port".
HostAndPort Split(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) return {.host = address, .port = "0"};
  std::string host = address.substr(0, colon);
  if (host.size() >= 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  return {.host = host, .port = address.substr(colon + 1)};
}

struct FreeAddresses {
  void operator()(addrinfo* list) const { ::freeaddrinfo(list); }
};
using Addresses = std::unique_ptr<addrinfo, FreeAddresses>;

Result<Addresses> Resolve(const std::string& host, const std::string& port) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  const int error = ::getaddrinfo(host.c_str(), port.c_str(), &hints, &found);
  if (error != 0) return Status(Reason::kInvalidArgument, ::gai_strerror(error));
  return Addresses(found);
}

void SetPort(sockaddr* address, uint16_t port) {
  if (address->sa_family == AF_INET) reinterpret_cast<sockaddr_in*>(address)->sin_port = htons(port);
  if (address->sa_family == AF_INET6) reinterpret_cast<sockaddr_in6*>(address)->sin6_port = htons(port);
}

Result<Descriptor> ListenAt(const addrinfo& address, bool both_families) {
  Descriptor socket(::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket.valid()) return SystemError("socket");
  // Allows binding a port that is in TIME_WAIT, but not one that is in use.
  SetOption(socket.get(), SOL_SOCKET, SO_REUSEADDR, 1);
  if (address.ai_family == AF_INET6) SetOption(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, both_families ? 0 : 1);
  if (::bind(socket.get(), address.ai_addr, address.ai_addrlen) != 0) return SystemError("bind");
  // The kernel caps the backlog at net.core.somaxconn.
  if (::listen(socket.get(), 65'535) != 0) return SystemError("listen");
  return socket;
}

// Every address of the machine: one socket for both families where there is IPv6.
Result<std::vector<Descriptor>> ListenEverywhere(const std::string& port) {
  std::vector<Descriptor> sockets;
  Status last;
  for (const char* host : {"::", "0.0.0.0"}) {
    Result<Addresses> addresses = Resolve(host, port);
    if (!addresses.ok()) {
      last = addresses.status();
      continue;
    }
    Result<Descriptor> socket = ListenAt(**addresses, /*both_families=*/true);
    if (socket.ok()) {
      sockets.push_back(*std::move(socket));
      return sockets;
    }
    last = socket.status();
    if (errno == EADDRINUSE) break;
  }
  return last;
}

Result<std::vector<Descriptor>> ListenAtAll(const std::string& host, const std::string& port) {
  FLOTILLA_ASSIGN_OR_RETURN(Addresses addresses, Resolve(host, port));
  std::vector<Descriptor> sockets;
  for (addrinfo* address = addresses.get(); address != nullptr; address = address->ai_next) {
    if (!sockets.empty()) SetPort(address->ai_addr, static_cast<uint16_t>(PortOf(sockets.front().get())));
    FLOTILLA_ASSIGN_OR_RETURN(Descriptor socket, ListenAt(*address, /*both_families=*/false));
    sockets.push_back(std::move(socket));
  }
  return sockets;
}

}  // namespace

Result<std::vector<Descriptor>> ListenOn(const std::string& address) {
  const auto [host, port] = Split(address);
  return host == "0.0.0.0" || host == "::" ? ListenEverywhere(port) : ListenAtAll(host, port);
}

void SetOption(int fd, int level, int option, int value) { ::setsockopt(fd, level, option, &value, sizeof value); }

int PortOf(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return 0;
  return ntohs(address.ss_family == AF_INET6 ? reinterpret_cast<sockaddr_in6*>(&address)->sin6_port
                                             : reinterpret_cast<sockaddr_in*>(&address)->sin_port);
}

Status SystemError(const std::string& what) { return Status(Reason::kInvalidArgument, what + ": " + std::strerror(errno)); }

}  // namespace flotilla::rpc
