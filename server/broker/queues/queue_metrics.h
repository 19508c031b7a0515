// The metrics of the queues that one node coordinates.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace flotilla::broker {

// The most queues that one node reports. Each is 13 metric series.
inline constexpr size_t kQueueMetricsMax = 250;

// As v1::QueueCounts.
struct JobCounts {
  uint64_t ready = 0;
  uint64_t in_flight = 0;
  uint64_t waiting_for_time = 0;
  uint64_t waiting_for_key = 0;
  uint64_t dead = 0;
  uint64_t dead_unwritten = 0;
  uint64_t unread = 0;
  uint64_t done_total = 0;
  uint64_t failed_total = 0;
  uint64_t dead_total = 0;
  uint64_t lost_total = 0;
  int64_t oldest_age_ms = 0;
};

struct QueueMetrics {
  struct Queue {
    std::string name;
    JobCounts counts;
    bool full = false;
    bool dead_letters_blocked = false;
  };
  std::vector<Queue> queues;
  // The queues beyond kQueueMetricsMax. Those that are full or blocked are reported first, and then those with unfinished jobs.
  uint64_t omitted = 0;
};

}  // namespace flotilla::broker
