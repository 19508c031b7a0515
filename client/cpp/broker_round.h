// For callers that use one broker until it fails, and then try the others round-robin.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/discovery.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::client {

// Discovers all nodes, and returns the address of one that has just answered. UNREACHABLE and similar errors.
inline Result<std::string> MeetBrokers(Client& client) {
  if (Error error = client.discovery().Fetch(std::nullopt, std::nullopt); !error.ok()) return error;
  return client.view().Addresses().front();
}

inline std::string BrokerAfter(Client& client, const std::string& failed) {
  client.view().Avoid(failed);
  std::vector<std::string> all = client.view().Addresses();
  std::sort(all.begin(), all.end());
  const auto next = std::upper_bound(all.begin(), all.end(), failed);
  return next == all.end() ? all.front() : *next;
}

}  // namespace flotilla::client
