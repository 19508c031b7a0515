#include "client/gateway/cluster/live_gateways.h"

#include <algorithm>
#include <tuple>

#include "storage/base/crc32c.h"

namespace flotilla::gateway {
namespace {

// SplitMix64's finalizer. All versions of the gateway should compute the same value.
uint64_t Mix(uint64_t value) {
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
  value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
  return value ^ (value >> 31);
}

// Rendezvous hashing: the gateway with the highest score is picked.
auto ScoreFor(std::string_view name, int32_t partition, const Location& near) {
  const uint64_t key = Mix(uint64_t{crc32c::Value(name)} << 32 | static_cast<uint32_t>(partition));
  return [key, near](const GatewayInfo& gateway) {
    return std::tuple(!near.rack.empty() && gateway.rack == near.rack, gateway.address.host == near.host,
                      Mix(key ^ Mix(static_cast<uint64_t>(gateway.broker_id))));
  };
}

}  // namespace

LiveGateways::LiveGateways(GatewayInfo self, std::vector<GatewayInfo> live, int32_t epoch, bool own_rack_only)
    : self_(std::move(self)), live_(std::move(live)), shown_(live_), epoch_(epoch) {
  if (own_rack_only) std::erase_if(shown_, [this](const GatewayInfo& gateway) { return gateway.rack != self_.rack; });
}

const GatewayInfo& LiveGateways::Pick(std::string_view name, int32_t partition, const Location& near) const {
  return *std::ranges::max_element(shown_, {}, ScoreFor(name, partition, near));
}

std::vector<const GatewayInfo*> LiveGateways::PickReplicas(std::string_view name, int32_t partition,
                                                           std::span<const Location> replicas) const {
  std::vector<const GatewayInfo*> picked(replicas.size());
  // A replica without a gateway in its rack must not take the gateway of another replica's rack, so it waits for the second round.
  for (const bool any_rack : {false, true}) {
    for (size_t i = 0; i < replicas.size(); ++i) {
      if (picked[i] != nullptr) continue;
      const auto score = ScoreFor(name, partition, replicas[i]);
      const auto unused_first = [&](const GatewayInfo& gateway) {
        return std::pair(std::ranges::count(picked, &gateway) == 0, score(gateway));
      };
      const GatewayInfo& best = *std::ranges::max_element(shown_, {}, unused_first);
      if (i == 0 || any_rack || best.rack == replicas[i].rack) picked[i] = &best;
    }
  }
  return picked;
}

}  // namespace flotilla::gateway
