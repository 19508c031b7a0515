// Verifies the tiered topics in an object store.
#pragma once

#include <string>
#include <vector>

#include "client/copy/backup/job_runner.h"
#include "client/copy/tier/tier_source.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::copy {

struct TierVerifyOptions {
  std::vector<std::string> topics = {};  // patterns
  // What a running cluster has reported, before the store was listed. The store must have all that it has uploaded.
  std::vector<v1::PartitionDetails> of_cluster = {};
  std::vector<v1::PartitionDetails> of_deleted_topics = {};
  Source* cluster = nullptr;  // the same one, if there is one
  BackupLimits limits = {};
};

// Reads every record, and checks all checksums. Damage is a result, not an error. `source` is for a restore. STORE_FAILED, INTERRUPTED.
Result<Account> VerifyTier(TierSource& source, objects::Store& store, const TierVerifyOptions& requested, const Clock& clock,
                           const BackupObserver& observer);

}  // namespace flotilla::copy
