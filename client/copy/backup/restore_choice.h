// Which backup a restore uses, and whether it has what was asked for.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "client/copy/backup/restore.h"

namespace flotilla::copy {

// By the rule of RestoreOptions::backup_id. BACKUP_NOT_FOUND, BACKUP_DAMAGED.
Result<std::string> ChooseBackup(ObjectStore& store, const RestoreOptions& options,
                                 const std::function<bool(const BackupSummary&)>& unfinished);

// For people: what the matching topics may have had at `time_ms` and `chosen` lacks, except by retention. Empty: nothing.
Result<std::string> DescribeLackAtTime(ObjectStore& store, const Manifest& chosen, const std::vector<std::string>& patterns,
                                       int64_t time_ms);

}  // namespace flotilla::copy
