// node.rejoin_when_removed: a node that the cluster has removed erases its data directory, and joins as a new node.
//
// The running node only leaves the file REMOVED and exits, because RocksDB still writes. Its next start erases the directory, and that
// file last, so an interrupted erasure is completed.
#pragma once

#include <string>

#include "storage/base/status.h"

namespace flotilla {

Status MarkAsRemoved(const std::string& directory);
// Does nothing without the mark. Hidden files and lost+found stay.
Status EraseIfRemoved(const std::string& directory);

}  // namespace flotilla
