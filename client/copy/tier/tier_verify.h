// Reads every record of tiered topics in an object store, and checks all checksums.
#pragma once

#include <string>
#include <vector>

#include "client/copy/backup/job_runner.h"
#include "client/copy/tier/tier_catalog.h"

namespace flotilla::copy {

// For people: what is missing or damaged in the topics that match. STORE_FAILED, INTERRUPTED.
Result<std::vector<std::string>> VerifyTier(objects::Store& store, const TierCatalog& catalog, const std::vector<std::string>& patterns,
                                            const BackupObserver& observer);

}  // namespace flotilla::copy
