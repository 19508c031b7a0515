// Durations in buckets that double: bucket i counts those below 2^i microseconds that are in no earlier one. The last one has no end.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>

#include "storage/base/clock.h"

namespace flotilla {

struct DurationCounts {
  static constexpr size_t kBuckets = 28;

  std::array<uint64_t, kBuckets> counts{};
  uint64_t nanos_total = 0;
};

// Any thread.
class DurationHistogram {
 public:
  void Add(Duration time) {
    const auto nanos = static_cast<uint64_t>(std::max(time, Duration::zero()).count());
    counts_[std::min<size_t>(std::bit_width(nanos / 1000), counts_.size() - 1)].fetch_add(1, std::memory_order_relaxed);
    nanos_total_.fetch_add(nanos, std::memory_order_relaxed);
  }
  DurationCounts Read() const {
    DurationCounts read{.nanos_total = nanos_total_.load(std::memory_order_relaxed)};
    std::ranges::copy(counts_, read.counts.begin());
    return read;
  }

 private:
  std::array<std::atomic<uint64_t>, DurationCounts::kBuckets> counts_{};
  std::atomic<uint64_t> nanos_total_{0};
};

}  // namespace flotilla
