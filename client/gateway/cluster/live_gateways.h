// The live gateways at one moment, and which of them serves what. A value.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "deploy/service/address.h"

namespace flotilla::gateway {

struct GatewayInfo {
  int32_t broker_id = 0;
  config::Address address;
  std::string rack;

  bool operator==(const GatewayInfo&) const = default;
};

// Of a node. "": unknown.
struct Location {
  std::string_view rack;
  std::string_view host;
};

class LiveGateways {
 public:
  LiveGateways() : live_(1), shown_(1) {}
  LiveGateways(GatewayInfo self, std::vector<GatewayInfo> live, int32_t epoch, bool own_rack_only = false);

  const GatewayInfo& self() const { return self_; }
  // By broker id; always includes this gateway. The reference is valid until the next co_await.
  const std::vector<GatewayInfo>& live() const { return live_; }
  // Those that clients see as brokers: all, or those in this gateway's rack.
  const std::vector<GatewayInfo>& shown() const { return shown_; }
  // The one of shown() that clients should use for a partition or a group. Gateways with the same list agree, and a change of the list
  // moves only the keys of the gateway that came or went. Any gateway can serve any key. One in the rack of `near` is preferred, and then
  // one on its host.
  const GatewayInfo& Pick(std::string_view name, int32_t partition, const Location& near = {}) const;
  // A gateway for each of a partition's replicas, in that replica's rack if possible. The first is Pick's. Ids repeat only if there are
  // fewer gateways than replicas.
  std::vector<const GatewayInfo*> PickReplicas(std::string_view name, int32_t partition, std::span<const Location> replicas) const;
  // Never decreases, and grows within a refresh interval after Pick has changed.
  int32_t epoch() const { return epoch_; }

 private:
  GatewayInfo self_;
  std::vector<GatewayInfo> live_;
  std::vector<GatewayInfo> shown_;
  int32_t epoch_ = 0;
};

}  // namespace flotilla::gateway
