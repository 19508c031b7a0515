// The lock under which a client writes: flotilla.v1.Fence.
#pragma once

#include <cstdint>
#include <string>

namespace flotilla::broker {

struct Fence {
  std::string name;
  int64_t token = 0;
  auto operator<=>(const Fence&) const = default;
};

}  // namespace flotilla::broker
