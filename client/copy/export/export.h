// Reads the committed records of topics up to their present ends, and hands them to a file format.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/backup/job_runner.h"
#include "client/copy/source.h"
#include "client/cpp/record_cursor.h"

namespace flotilla::copy {

// The records of one partition arrive in order, and partitions take turns.
using RecordWriter = std::function<Error(const std::string& topic, int32_t partition, const client::RecordCursor& record)>;

struct ExportOptions {
  // By record timestamp: [since_ms, until_ms).
  std::optional<int64_t> since_ms = {};
  int64_t until_ms = std::numeric_limits<int64_t>::max();
  BackupLimits limits = {};
};

// Returns how many records it has written, and enters all offsets into `account`. It skips holes, and what is still behind an open
// transaction after `limits.wait`. Without `write`, it only verifies the checksums.
Result<int64_t> ExportRecords(Source& source, const std::vector<SourceTopic>& topics, const ExportOptions& options,
                              const RecordWriter& write, const Clock& clock, const BackupObserver& observer, Account& account);

}  // namespace flotilla::copy
