// The metrics of `mirror run`.
#pragma once

#include <mutex>

#include "client/copy/mirror/mirror.h"
#include "deploy/service/metrics.h"

namespace flotilla::cli {

// Any thread.
class MirrorMetrics final : public http::MetricSource {
 public:
  explicit MirrorMetrics(const Clock& clock) : clock_(clock), start_time_ms_(clock.WallMillis()) {}

  void Publish(const copy::MirrorState& state);
  void Collect(http::MetricWriter& writer) override;

 private:
  const Clock& clock_;
  const int64_t start_time_ms_;
  std::mutex mutex_;
  copy::MirrorState state_;      // guarded by mutex_
  int64_t publish_time_ms_ = 0;  // guarded by mutex_
};

}  // namespace flotilla::cli
