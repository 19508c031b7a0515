// A node's metrics of sessions, locks and keys: those of the coordinators that it leads, and the watches of its own clients.
#pragma once

#include <cstdint>

namespace flotilla::broker {

struct LockCounters {
  uint64_t sessions = 0;
  uint64_t sessions_lost = 0;  // since the start: ended without being closed
  uint64_t locks_held = 0;
  uint64_t waiters = 0;
  int64_t longest_wait_ms = 0;
  uint64_t keys = 0;
  uint64_t key_bytes = 0;
  uint64_t watches = 0;
};

}  // namespace flotilla::broker
