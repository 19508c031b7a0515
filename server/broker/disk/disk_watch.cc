#include "server/broker/disk/disk_watch.h"

#include <glog/logging.h>

#include <chrono>

namespace flotilla::broker {
namespace {

constexpr Duration kLookEvery = std::chrono::seconds(1);

}  // namespace

void DiskWatch::Tick() {
  const MonotonicTime now = clock_.Now();
  if (now < look_at_) return;
  look_at_ = now + kLookEvery;
  seen_ = space_();
  if (!fitness_.Observe({.at = now, .syncs = store_.Syncs(), .space = seen_})) return;
  LOG(WARNING) << (fitness_.fit() ? "disk_fit" : "disk_unfit") << " slow=" << fitness_.slow() << " full=" << fitness_.full()
               << " sync_ms=" << std::chrono::duration_cast<std::chrono::milliseconds>(fitness_.sync_time()).count()
               << " free_mib=" << (fitness_.free_bytes() >> 20);
}

std::vector<std::string> DiskWatch::Warnings(std::string_view full_advice) const {
  std::vector<std::string> warnings = fitness_.Warnings(full_advice);
  const storage::SpaceProblems problems = store_.space_problems();
  if (!problems.reclaim_error.empty()) {
    const uint64_t mib = problems.unreclaimed_bytes >> 20;
    warnings.push_back("RECLAIM_STALLED: deleted records" + (mib == 0 ? "" : " (" + std::to_string(mib) + " MiB)") +
                       " cannot be freed: " + problems.reclaim_error + "; the node keeps retrying");
  }
  if (problems.ballast_missing) {
    warnings.emplace_back(
        "BALLAST_MISSING: its disk is too full to reserve the space for a restart, which may fail; free space or enlarge the disk");
  }
  return warnings;
}

}  // namespace flotilla::broker
