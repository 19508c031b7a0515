// The lock under which something is written; see coordination.h.
#pragma once

#include <cstdint>
#include <string>

namespace flotilla::client {

struct Fence {
  std::string name;
  int64_t token = 0;
};

}  // namespace flotilla::client
