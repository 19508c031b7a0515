// A port whose connections did what a test says.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/rpc/connection_port.h"

namespace flotilla::rpc::client {

class FakePort final : public ConnectionPort {
 public:
  void BreakOff(const std::string& peer, std::string_view /*why*/) override {
    broken_off.push_back(peer);
    traffic.erase(peer);
  }
  void Established(const std::string& peer) override { established.push_back(peer); }
  uint64_t ConnectionId(const std::string& peer) const override { return open.count(peer); }
  std::optional<SocketTraffic> Traffic(const std::string& peer) const override {
    const auto found = traffic.find(peer);
    return found == traffic.end() ? std::nullopt : std::optional(found->second);
  }
  std::vector<ConnectionReads> Reads() const override {
    std::vector<ConnectionReads> reads;
    for (const auto& [peer, its] : traffic) reads.push_back({.peer = peer, .bytes = its.received, .connection_id = ConnectionId(peer)});
    return reads;
  }

  // Replaces the connection from that address, if there is one.
  void Connect(const std::string& peer) {
    open.insert(peer);
    traffic[peer] = {};
  }

  std::vector<std::string> broken_off;
  std::vector<std::string> established;
  std::multiset<std::string> open;  // an address is there once for each connection that it has had
  std::map<std::string, SocketTraffic> traffic;
};

}  // namespace flotilla::rpc::client
