// The Kafka listener's counters. Event loop thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "deploy/service/latency_histogram.h"

namespace flotilla::gateway::kafka {

struct RequestMetrics {
  // From reading a request to writing its response, by API name.
  std::map<std::string_view, http::LatencyHistogram> latencies;
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  uint64_t closed_on_error = 0;
};

}  // namespace flotilla::gateway::kafka
