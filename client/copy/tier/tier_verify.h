// Verifies the tiered topics in an object store.
#pragma once

#include <string>
#include <vector>

#include "client/copy/backup/job_runner.h"
#include "client/copy/tier/cluster_comparison.h"
#include "client/copy/tier/tier_source.h"

namespace flotilla::copy {

struct TierVerifyOptions {
  std::vector<std::string> topics = {};  // patterns
  Source* cluster = nullptr;             // optional: the store must have all that it has uploaded
  ReportedPartitions reported = {};      // by `cluster`
  BackupLimits limits = {};
};

// Reads every record, and checks all checksums. Damage is a result, not an error. `source` is for a restore. STORE_FAILED, INTERRUPTED.
Result<Account> VerifyTier(TierSource& source, objects::Store& store, const TierVerifyOptions& requested, const Clock& clock,
                           const BackupObserver& observer);

}  // namespace flotilla::copy
