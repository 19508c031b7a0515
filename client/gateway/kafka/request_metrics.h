// The Kafka listener's counters. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <string_view>

#include "client/gateway/kafka/wire/api.h"
#include "deploy/service/latency_histogram.h"

namespace flotilla::gateway::kafka {

struct RequestMetrics {
  RequestMetrics() {
    for (const wire::Api& api : wire::Apis()) latencies.try_emplace(api.name);
  }

  // From reading a request to writing its response, by API name. The keys never change.
  std::map<std::string_view, http::LatencyHistogram> latencies;
  std::atomic<uint64_t> received_bytes = 0;
  std::atomic<uint64_t> sent_bytes = 0;
  std::atomic<uint64_t> closed_on_error = 0;
};

}  // namespace flotilla::gateway::kafka
