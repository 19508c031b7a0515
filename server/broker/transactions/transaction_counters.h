// Metrics of the transaction coordinators on this node.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace flotilla::broker {

struct TransactionCounters {
  struct Unfinished {
    std::string transactional_id;
    std::string group;
    std::string user;
    int64_t age_ms = 0;
  };

  // Since the node started.
  uint64_t committed = 0;
  std::map<std::string, uint64_t> aborted;  // by v1::AbortReason, in lower case and without its prefix
  // Now.
  uint64_t open = 0;
  uint64_t awaiting_markers = 0;
  uint64_t transactional_ids = 0;
  // The ten oldest of those that are older than ten seconds, with distinct labels.
  std::vector<Unfinished> oldest;
};

}  // namespace flotilla::broker
