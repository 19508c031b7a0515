// The live gateways of a cluster, which Kafka clients see as its brokers. Event loop thread only.
//
// The registry is in the cluster's key-value store:
//
//   /flotilla.gateways/ids/ID    persistent: the advertised address that has this broker id
//   /flotilla.gateways/live/ID   ephemeral: the advertised address, then optionally a space and the rack
//                                With a listener name it is live-NAME, so gateways see only those of the same name.
//   /flotilla.gateways/epoch     persistent: a number that each gateway raises after its list of live gateways has changed
//
// A killed gateway stays registered until its session expires. Each gateway therefore monitors the advertised ports of the others, and
// omits a gateway whose port has closed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "client/gateway/cluster/cluster.h"
#include "client/gateway/cluster/live_gateways.h"
#include "client/gateway/net/port_monitor.h"

namespace flotilla::gateway {

// Parses the value of a live key. Nothing: it does not begin with an address.
std::optional<GatewayInfo> ParseRegistration(int32_t broker_id, const std::string& value);

class GatewayRegistry {
 public:
  // Without a `broker_id` in `self`, Register takes the id that the address had before, or else the smallest free one.
  // `loop` and `cluster` outlive the registry.
  GatewayRegistry(EventLoop& loop, Cluster& cluster, GatewayInfo self, const std::string& listener_name = "");

  // Registers this gateway and reads the others. Retries transient errors until `stop`.
  Task<client::Error> Register(std::stop_token stop);
  // Renews the registration and refreshes gateways() until `stop`, then deregisters. The last list stays in use while the cluster is down.
  // Calls `on_refresh` whenever gateways() may have changed.
  Task<void> Maintain(std::stop_token stop, std::function<void()> on_refresh);

  const GatewayInfo& self() const { return self_; }
  LiveGateways gateways(bool own_rack_only = false) const { return {self_, live_, epoch_, own_rack_only}; }

 private:
  using Entries = std::map<int32_t, std::string>;  // values by broker id
  struct Monitor {
    std::stop_source stop;
    PortState state = PortState::kUnknown;
  };

  Task<client::Error> ClaimBrokerId(Caller& caller);
  Task<client::Error> Refresh(Caller& caller);
  Task<client::Error> SyncEpoch(Caller& caller);
  Task<client::Error> RenewSession(Caller& caller);
  Task<client::Error> PutLiveKey(Caller& caller);
  Task<client::Result<Entries>> Read(Caller& caller, std::string_view prefix);
  Task<void> Deregister();
  void SetPeers(const Entries& entries);
  void UpdateMonitors(TaskGroup& tasks);
  void OnPortChange(const std::string& address, PortState state);
  void UpdateLive();

  EventLoop& loop_;
  Cluster& cluster_;
  GatewayInfo self_;
  const std::string live_prefix_;
  CallOptions call_options_;
  std::string session_;                      // "": none
  bool registered_ = false;                  // the live key was put under `session_`
  std::vector<GatewayInfo> peers_;           // the other registered gateways
  std::map<std::string, Monitor> monitors_;  // by advertised address
  std::vector<GatewayInfo> live_;
  bool live_changed_ = true;  // since this gateway last raised the epoch
  int32_t epoch_ = 0;
  std::function<void()> on_refresh_;
  LogLimiter log_limiter_;
};

}  // namespace flotilla::gateway
