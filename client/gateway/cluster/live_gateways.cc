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

}  // namespace

// Rendezvous hashing.
const GatewayInfo& LiveGateways::Pick(std::string_view name, int32_t partition, const Location& near) const {
  const uint64_t key = Mix(uint64_t{crc32c::Value(name)} << 32 | static_cast<uint32_t>(partition));
  const auto score = [key, &near](const GatewayInfo& gateway) {
    return std::tuple(!near.rack.empty() && gateway.rack == near.rack, gateway.address.host == near.host,
                      Mix(key ^ Mix(static_cast<uint64_t>(gateway.broker_id))));
  };
  return *std::ranges::max_element(live_, {}, score);
}

}  // namespace flotilla::gateway
