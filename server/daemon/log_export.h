// `flotillad export-log`: prints the records of one replica in a stopped node's directory, or in a copy that a node has set aside.
//
// Each record is a JSON line that `flotilla produce --jsonl` reads, in the order of the offsets. Records above the stored commit index are
// included, because they may have been acknowledged. Those of aborted transactions are not.
#pragma once

#include <cstdint>
#include <string>

#include "server/daemon/stopped_node.h"

namespace flotilla {

struct LogExportOptions {
  std::string directory;
  uint64_t group = 0;
  uint64_t from_offset = 0;
};

// Returns the exit code.
int ExportLog(const LogExportOptions& options, const Talk& talk);

}  // namespace flotilla
