// What the queues of one coordinator share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "flotilla/internal/v1/queue_state.pb.h"
#include "server/coordinator/queues/limits.h"
#include "server/coordinator/queues/receipt.h"
#include "storage/base/clock.h"
#include "storage/base/random.h"

namespace flotilla::queues {

// Leases follow the monotonic clock, and delays the wall clock.
struct Now {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
};

// The receipts that finished the latest jobs, so that a repeated call gets the result of the first. A newer job replaces an older one.
class FinishedJobs {
 public:
  void Remember(const Receipt& receipt, internal::v1::QueueJobEnd end) {
    fingerprints_.resize(limits::kFinishedJobsRemembered);
    fingerprints_[SlotOf(receipt)] = FingerprintOf(receipt, end);
  }
  bool Contains(const Receipt& receipt, internal::v1::QueueJobEnd end) const {
    return !fingerprints_.empty() && fingerprints_[SlotOf(receipt)] == FingerprintOf(receipt, end);
  }

 private:
  static size_t SlotOf(const Receipt& receipt) { return (receipt.incarnation + receipt.job.value()) % limits::kFinishedJobsRemembered; }
  static uint64_t FingerprintOf(const Receipt& receipt, internal::v1::QueueJobEnd end) {
    const uint64_t job = Random(receipt.incarnation + receipt.job.value()).Next();
    return Random(job + (uint64_t{receipt.delivery} << 8) + static_cast<uint64_t>(end)).Next();
  }

  std::vector<uint64_t> fingerprints_;
};

struct SharedState {
  size_t jobs = 0;
  size_t sources = 0;
  // The latest time that a queue was given. The remaining time of a lease is written from it, so it is never too short.
  MonotonicTime now;
  // The queues with changes that are not written.
  std::set<std::string> changed;
  FinishedJobs finished;
};

}  // namespace flotilla::queues
